package tune

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// DynamoDB charges one write unit per KB of an item and one unit per 4 KB of a strongly
// consistent read, rounded up, and at least one even if the item is missing. A failed
// conditional write costs the same, by the larger of the existing and the new item. See
// "DynamoDB read and write operations" and "Working with items" in the Amazon DynamoDB
// Developer Guide.
const (
	writeUnitBytes = 1 << 10
	readUnitBytes  = 4 << 10
	// rowOverhead is the size of the attribute names and the revision in an item of
	// package dynamodb.
	rowOverhead = 64
)

// requestUnits are DynamoDB request units.
type requestUnits struct{ Read, Write float64 }

// per converts units consumed in d to units per hour.
func (u requestUnits) per(d time.Duration) requestUnits {
	if d <= 0 {
		return requestUnits{}
	}
	return requestUnits{u.Read / d.Hours(), u.Write / d.Hours()}
}

func writeUnits(row int) int64 { return int64(max(1, (row+writeUnitBytes-1)/writeUnitBytes)) }

func readUnits(row int) int64 { return int64(max(1, (row+readUnitBytes-1)/readUnitBytes)) }

// rowSize returns the size of a lock's item.
func rowSize(key string, value int) int { return rowOverhead + len(key) + value }

// Prices are the prices of a million DynamoDB request units. They vary by region, plan and
// date, so the user supplies them. The zero value means no prices.
type Prices struct {
	ReadPerMillion  float64
	WritePerMillion float64
	// Currency is only displayed. Default USD.
	Currency string
	// Date is when the prices were valid, as 2006-01-02.
	Date string
}

func (p Prices) isSet() bool { return p.ReadPerMillion != 0 || p.WritePerMillion != 0 }

func (p Prices) validate() error {
	if !p.isSet() {
		if p.Date != "" {
			return fmt.Errorf("price date %s is given without a price", p.Date)
		}
		return nil
	}
	for _, price := range []float64{p.ReadPerMillion, p.WritePerMillion} {
		if !(price >= 0) || math.IsInf(price, 0) {
			return fmt.Errorf("invalid price %v per million request units", price)
		}
	}
	if p.Date == "" {
		return errors.New("a price needs the date on which it was valid")
	}
	if _, err := time.Parse(time.DateOnly, p.Date); err != nil {
		return fmt.Errorf("price date %q is not of the form 2026-01-31", p.Date)
	}
	return nil
}

func (p Prices) currency() string {
	if p.Currency == "" {
		return "USD"
	}
	return p.Currency
}

// hoursPerMonth is a twelfth of 365 days.
const hoursPerMonth = 730

// perMonth returns the monthly cost of the given hourly consumption.
func (p Prices) perMonth(hour requestUnits) float64 {
	return hoursPerMonth * (hour.Read*p.ReadPerMillion + hour.Write*p.WritePerMillion) / 1e6
}
