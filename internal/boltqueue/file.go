package boltqueue

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/amqpjms/amqpjms/internal/refqueue"
	bolt "go.etcd.io/bbolt"
)

// The file has one bucket at its top, which names the format. In it, each queue has a bucket whose name is a slash and
// the queue's name, and whose sequence is the last id. That bucket has two more, with a record for each message:
//
//   - heads has the head and the failures. A restart reads only these.
//   - messages has the whole message as it arrived, and never changes.
//
// A record's key is the id, in 8 bytes. Its value has the time of arrival in milliseconds since 1970 (8 bytes), the
// failures (4 bytes), the encoded bytes, and a CRC-32 of the key and all that (4 bytes). Numbers are big-endian.
//
// bbolt writes a record again whenever a neighbor changes. So a large record is alone in a further bucket, whose name
// is the record's key. The first such record adds the empty bucket largeMark to the top, which marks version 2 of the
// file. A file without that mark is version 1, and can have large records among the others.
const (
	formatBucket   = "boltqueue 1"
	largeMark      = "boltqueue 1 with large records"
	headsBucket    = "heads"
	messagesBucket = "messages"
	queuePrefix    = "/" // bbolt takes no empty name

	keySize, fieldsSize, sumSize = 8, 12, 4
	largeSize                    = 16 << 10 // of the encoded bytes
)

// A file is the database of a Store.
type file struct {
	db   *bolt.DB
	path string

	locked atomic.Bool // a panic has left bbolt's locks held, so that any further call could wait forever
}

var (
	errFault  = errors.New("the file is damaged or cannot be read")
	errLocked = errors.New("the file stays locked until the process ends")
)

// A change is one step of a batch.
type change struct {
	action action
	queue  string
	record refqueue.Record // only a put needs more than the id
}

type action uint8

const (
	putMessage action = iota
	putHead
	countFailure
	deleteMessage
	deleteHead
	dropQueue
)

func openFile(path string, options *bolt.Options) (*file, error) {
	o := *cmp.Or(options, &bolt.Options{Timeout: time.Second, FreelistType: bolt.FreelistMapType})
	o.NoStatistics = false // see used
	f := &file{path: path}
	err := f.enter(func() (err error) {
		_, errName := os.Lstat(path)
		info, errStat := os.Stat(path)
		switch {
		case o.OpenFile != nil: // the path may not be that of the file
		case errName != nil && !o.ReadOnly:
			err = create(path, &o)
		case errStat == nil && info.Size() > 0:
			err = checkLength(path, o.Timeout)
		}
		if err == nil {
			f.db, err = bolt.Open(path, 0o600, &o)
		}
		return err
	})
	target, _ := filepath.EvalSymlinks(path)
	if dir, err := os.Open(filepath.Dir(target)); err == nil { // a new file's name must outlast a loss of power
		defer dir.Close()
		_ = dir.Sync() // not every system can sync a directory
	}
	return f, err
}

// create makes a file under another name first, so that a full disk or a crash leaves no part of one at the path.
// A crash can leave the draft, which is safe to delete.
func create(path string, o *bolt.Options) error {
	draft := filepath.Join(filepath.Dir(path), "boltqueue-draft-"+rand.Text())
	defer os.Remove(draft)
	db, err := bolt.Open(draft, 0o600, o)
	if err != nil {
		return err
	}
	_ = os.Link(draft, path) // a rename could replace another process's file; without links, bbolt makes the file
	return db.Close()
}

// checkLength refuses a truncated file. bbolt would panic if it opened that file for writing, and keep its lock.
func checkLength(path string, timeout time.Duration) error {
	want := int64(2 * os.Getpagesize()) // the pages that state the length
	db, err := bolt.Open(path, 0, &bolt.Options{ReadOnly: true, Timeout: timeout})
	if err == nil {
		defer db.Close()
		err = db.View(func(tx *bolt.Tx) error {
			want = tx.Size()
			return nil
		})
	}
	if info, errStat := os.Stat(path); errStat == nil && !info.IsDir() && info.Size() < want {
		return errors.Join(fmt.Errorf("the file is truncated: %d bytes, want at least %d", info.Size(), want), err)
	}
	return err
}

func (f *file) close() error { return f.enter(f.db.Close) }

// guarded makes a call, and turns a panic into an error. bbolt panics on a damaged page. It also maps the file into
// memory, so a read that the disk fails is a fault.
func guarded(call func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errFault, p)
		}
	}()
	return call()
}

// enter is guarded for the calls that take or release bbolt's locks.
func (f *file) enter(call func() error) error {
	if f.locked.Load() {
		return errLocked
	}
	err := guarded(call)
	if errors.Is(err, errFault) {
		f.locked.Store(true)
		return fmt.Errorf("%w; %w", err, errLocked)
	}
	return err
}

// transact is like bbolt's View and Update, but its rollback reads no page, so that it works after a fault.
func (f *file) transact(writable bool, work func(*bolt.Tx) error) error {
	var tx *bolt.Tx
	err := f.enter(func() (err error) {
		tx, err = f.db.Begin(writable)
		return err
	})
	if err != nil {
		return err
	}
	defer f.enter(tx.Rollback) // which does nothing after a commit
	return guarded(func() error { return work(tx) })
}

func (f *file) view(read func(*bolt.Tx) error) error { return f.transact(false, read) }

// used returns the bytes of the pages that are not free. No batch may be under way.
func (f *file) used() (n int64) {
	_ = f.view(func(tx *bolt.Tx) error { // the next write meets an error too
		stats := f.db.Stats()
		n = tx.Size() - int64(stats.FreePageN+stats.PendingPageN)*int64(f.db.Info().PageSize)
		return nil
	})
	return n
}

// roomFor estimates the bytes that a record takes in the file, where its last page can be almost empty.
func roomFor(encoded []byte) int64 {
	const entrySize = 16 // bbolt's own
	size := entrySize + keySize + fieldsSize + len(encoded) + sumSize
	return int64(size + min(size, os.Getpagesize()))
}

// roomForQueue is like roomFor, for the three buckets of a queue. Any message can make each need another page.
func roomForQueue(name string) int64 { return int64(2*len(name) + 3*os.Getpagesize()) }

// queues returns the last id of each queue.
func (f *file) queues() (map[string]uint64, error) {
	lastIDs := map[string]uint64{}
	return lastIDs, f.view(func(tx *bolt.Tx) error {
		return tx.ForEach(func(format []byte, queues *bolt.Bucket) error {
			if string(format) != formatBucket && string(format) != largeMark {
				return fmt.Errorf("unknown format %q, want %q", format, formatBucket)
			}
			return queues.ForEachBucket(func(name []byte) error {
				lastIDs[string(name[len(queuePrefix):])] = queues.Bucket(name).Sequence()
				return nil
			})
		})
	})
}

// heads calls each with every head of a queue, oldest first, or with its id and what is wrong with it.
func (f *file) heads(queue string, each func(refqueue.Record, error)) error {
	return f.view(func(tx *bolt.Tx) error {
		heads, err := records(tx, queue, headsBucket)
		if err != nil {
			return err
		}
		return heads.ForEach(func(key, value []byte) error {
			if value == nil { // a bucket
				value = get(heads, key)
			}
			each(decode(key, value))
			return nil
		})
	})
}

// message reads a whole message.
func (f *file) message(queue string, id uint64) (r refqueue.Record, err error) {
	err = f.view(func(tx *bolt.Tx) error {
		messages, err := records(tx, queue, messagesBucket)
		if err == nil {
			r, err = decode(keyOf(id), get(messages, keyOf(id)))
		}
		return err
	})
	return r, err
}

// records returns one of the two buckets of a queue.
func records(tx *bolt.Tx, queue, kind string) (*bolt.Bucket, error) {
	b := tx.Cursor().Bucket()
	for _, name := range [...]string{formatBucket, queuePrefix + queue, kind} {
		b = b.Bucket([]byte(name))
		if b == nil {
			return nil, fmt.Errorf("the bucket %q is missing", name)
		}
	}
	return b, nil
}

// write writes a batch, and returns once it is on disk.
func (f *file) write(changes []change) error {
	if len(changes) == 0 {
		return nil
	}
	err := f.commit(changes)
	if errors.Is(err, errFault) { // a body on a damaged page may stay, as a message ends with its head
		err = f.commit(slices.DeleteFunc(changes, func(c change) bool { return c.action == deleteMessage }))
	}
	return err
}

func (f *file) commit(changes []change) error {
	return f.transact(true, func(tx *bolt.Tx) error {
		queues, err := tx.CreateBucketIfNotExists([]byte(formatBucket))
		if err != nil {
			return err
		}
		for _, c := range changes {
			if err := c.apply(queues); err != nil {
				return fmt.Errorf("queue %q, message %d: %w", c.queue, c.record.ID, err)
			}
		}
		return tx.Commit()
	})
}

// apply makes the change in the bucket of all queues.
func (c change) apply(queues *bolt.Bucket) error {
	name, key := []byte(queuePrefix+c.queue), keyOf(c.record.ID)
	queue, err := queues.CreateBucketIfNotExists(name)
	if err != nil {
		return err
	}
	heads, errHeads := queue.CreateBucketIfNotExists([]byte(headsBucket))
	messages, errMessages := queue.CreateBucketIfNotExists([]byte(messagesBucket))
	if err := cmp.Or(errHeads, errMessages); err != nil {
		return err
	}
	heads.FillPercent, messages.FillPercent = 1, 1 // new keys come only at the end

	switch c.action {
	case putMessage:
		return errors.Join(put(messages, c.record), queue.SetSequence(c.record.ID))
	case putHead:
		return put(heads, c.record)
	case countFailure:
		head, err := decode(key, get(heads, key))
		if err != nil {
			return nil // the next Open names the damaged record, which must not fail the batch
		}
		head.Failures = max(head.Failures, head.Failures+1)
		return put(heads, head)
	case deleteMessage:
		return remove(messages, key)
	case deleteHead:
		return remove(heads, key)
	}
	// bbolt can overlook an inner bucket of one that the same transaction has changed, and never free its pages.
	if err := cmp.Or(removeAll(queue, headsBucket), removeAll(queue, messagesBucket)); err != nil {
		return err
	}
	return queues.DeleteBucket(name)
}

// put adds or replaces a record.
func put(b *bolt.Bucket, r refqueue.Record) error {
	key := keyOf(r.ID)
	if len(r.Encoded) >= largeSize && b.Bucket(key) == nil {
		errOld := b.Delete(key)
		_, errOwn := b.CreateBucket(key)
		_, errMark := b.Tx().CreateBucketIfNotExists([]byte(largeMark))
		if err := cmp.Or(errOld, errOwn, errMark); err != nil {
			return err
		}
	}
	return holder(b, key).Put(key, encode(r))
}

// holder returns the bucket of a large record, and otherwise b.
func holder(b *bolt.Bucket, key []byte) *bolt.Bucket { return cmp.Or(b.Bucket(key), b) }

// get returns a record, or nil if it is missing. A large record whose own page is damaged counts as missing.
func get(b *bolt.Bucket, key []byte) (value []byte) {
	own := b.Bucket(key)
	if own == nil {
		return b.Get(key)
	}
	_ = guarded(func() error {
		value = own.Get(key)
		return nil
	})
	return value
}

// remove deletes a record. It leaves a bucket that lacks its record, as that bucket may point to the pages of another.
func remove(b *bolt.Bucket, key []byte) error {
	switch {
	case b.Bucket(key) == nil:
		return b.Delete(key)
	case get(b, key) == nil:
		return nil
	}
	return b.DeleteBucket(key)
}

// removeAll deletes one of the two buckets of a queue, and first the buckets of its large records.
func removeAll(queue *bolt.Bucket, kind string) error {
	b := queue.Bucket([]byte(kind))
	var large [][]byte
	err := b.ForEachBucket(func(key []byte) error {
		large = append(large, key)
		return nil
	})
	for _, key := range large {
		if get(b, key) == nil {
			return fmt.Errorf("%w: the record %x is missing", errFault, key)
		}
		err = cmp.Or(err, b.DeleteBucket(key))
	}
	return cmp.Or(err, queue.DeleteBucket([]byte(kind)))
}

// checkFits returns an error for a message or a name that bbolt would refuse, and with it the whole batch.
func checkFits(queue string, encoded []byte) error {
	switch {
	case len(queuePrefix+queue) > bolt.MaxKeySize:
		return fmt.Errorf("boltqueue: queue name of %d bytes, want at most %d", len(queue), bolt.MaxKeySize-len(queuePrefix))
	case len(encoded) > maxMessageSize:
		return fmt.Errorf("boltqueue: message of %d bytes, want at most %d", len(encoded), maxMessageSize)
	}
	return nil
}

const maxMessageSize = 128 << 20 // bbolt keeps up to four records in a page, which must stay below 2 GiB

func keyOf(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

func checksum(key, value []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value)
}

func encode(r refqueue.Record) []byte {
	value := make([]byte, 0, fieldsSize+len(r.Encoded)+sumSize)
	value = binary.BigEndian.AppendUint64(value, uint64(r.Arrived.UnixMilli()))
	value = binary.BigEndian.AppendUint32(value, r.Failures)
	value = append(value, r.Encoded...)
	return binary.BigEndian.AppendUint32(value, checksum(keyOf(r.ID), value))
}

// decode returns a copy of a record, as bbolt's bytes last only for a transaction. After an error, the record has its id.
func decode(key, value []byte) (refqueue.Record, error) {
	if len(key) != keySize {
		return refqueue.Record{}, fmt.Errorf("the record is damaged: key of %d bytes, want %d", len(key), keySize)
	}
	r, end := refqueue.Record{ID: binary.BigEndian.Uint64(key)}, len(value)-sumSize
	switch {
	case value == nil:
		return r, errors.New("the record is missing or cannot be read")
	case end < fieldsSize || checksum(key, value[:end]) != binary.BigEndian.Uint32(value[end:]):
		return r, errors.New("the record is damaged: wrong checksum")
	}
	r.Arrived = time.UnixMilli(int64(binary.BigEndian.Uint64(value)))
	r.Failures = binary.BigEndian.Uint32(value[8:])
	r.Encoded = bytes.Clone(value[fieldsSize:end])
	return r, nil
}
