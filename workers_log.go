package amqpjms

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// logPart returns the logger for messages that have failed together. It names their first group, and
// counts the groups if there are several.
func (w *Workers) logPart(part []*work) *slog.Logger {
	log := w.log(part[0])
	if len(part) > 1 {
		log = log.With("batch", len(part))
	}
	groups := map[GroupKey]bool{}
	for _, d := range part {
		if d.key.IsZero() {
			continue
		}
		if len(groups) == 0 {
			log = log.With("group", d.key.brief())
		}
		groups[d.key] = true
	}
	if len(groups) > 1 {
		log = log.With("groups", len(groups))
	}
	return log
}

// warnOfAppID explains, once, why a group may wait for a retry at RabbitMQ although no sender has set a
// group (mc_amqpl). in names the struct that has the user's Key.
func (w *Workers) warnOfAppID(ctx context.Context, once *sync.Once, part []*work, in string) {
	if w.Key != nil || !slices.ContainsFunc(part, func(d *work) bool { return !d.key.IsZero() }) {
		return
	}
	once.Do(func() {
		w.logPart(part).WarnContext(ctx, "amqpjms: a group waits for a retry; it may be the app_id of an AMQP 0-9-1 publisher, which RabbitMQ delivers as the group-id: "+
			in+".Key overrides it")
	})
}

// brief is String for a log. It cuts a long key, whose length the sender chooses.
func (k GroupKey) brief() string {
	switch {
	case k.kind == wire.String:
		return quote(k.text)
	case len(k.text) > maxQuoted:
		size := len(k.text)
		k.text = k.text[:maxQuoted]
		return k.String() + "… (" + strconv.Itoa(size) + " bytes)"
	}
	return k.String()
}
