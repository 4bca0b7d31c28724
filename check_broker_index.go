package amqpjms

import (
	"math/bits"
	"sync"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A rowSet is a set of rows of one faultTable. Bit i stands for row i.
type rowSet uint32

const (
	maxRows = max(len(artemisFaults), len(classicFaults), len(brokerJFaults), len(rabbitFaults), len(rabbit3Faults))

	allRows rowSet = 1<<maxRows - 1 // does not compile if a table outgrows rowSet
)

// first returns the lowest row of a set that is not empty.
func (s rowSet) first() int { return bits.TrailingZeros32(uint32(s)) }

// A faultTable holds a product's faults, and an index that is derived from them. The Client checks each part of each
// message that it sends, and most rows cannot apply to a given part.
type faultTable struct {
	filling sync.Once
	rows    []fault

	byPlace   [8]rowSet  // for each bit of places
	byType    [32]rowSet // for each bit of typeSet
	byHarm    [harmFatal + 1]rowSet
	ofKeys    rowSet // the rows with inKeys
	opensBody rowSet
}

// Each table is filled once, on first use. Doing that at start would link every row's code into programs that check nothing.
var artemisTable, classicTable, brokerJTable, rabbitTable, rabbit3Table, emptyTable faultTable

func (p *Peer) faults() *faultTable {
	switch p.Product {
	case productArtemis:
		return artemisTable.of(artemisFaults[:])
	case productActiveMQ:
		return classicTable.of(classicFaults[:])
	case productBrokerJ:
		return brokerJTable.of(brokerJFaults[:])
	case productRabbitMQ:
		return rabbitTable.of(rabbitFaults[:])
	case productRabbitMQ3:
		return rabbit3Table.of(rabbit3Faults[:])
	}
	return &emptyTable
}

func (t *faultTable) of(rows []fault) *faultTable {
	t.filling.Do(func() { t.fill(rows) })
	return t
}

func (t *faultTable) fill(rows []fault) {
	t.rows = rows
	for i, f := range rows {
		addIf := func(belongs bool, set *rowSet) {
			if belongs {
				*set |= 1 << i
			}
		}
		for place := range t.byPlace {
			addIf(f.in&(1<<place) != 0, &t.byPlace[place])
		}
		for typ := range t.byType {
			addIf(f.types == 0 || f.types.has(wire.Type(typ)), &t.byType[typ])
		}
		addIf(f.in&inKeys != 0, &t.ofKeys)
		addIf(f.opensBody, &t.opensBody)
		t.byHarm[f.harm] |= 1 << i
	}
}

// rowsFor returns the rows that match a part's place and type.
func (t *faultTable) rowsFor(p *part) rowSet {
	rows := t.byPlace[bits.TrailingZeros8(uint8(p.in&^inKeys))] & t.byType[p.typ]
	if p.in&inKeys != 0 {
		return rows & t.ofKeys
	}
	return rows &^ t.ofKeys
}
