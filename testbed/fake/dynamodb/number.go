package dynamodb

import (
	"strings"

	"github.com/cockroachdb/apd/v3"
)

// What a number may be: 38 significant digits, from 1E-130 to 9.99...E+125.
const (
	mostDigits    = 38
	leastExponent = -130
	mostExponent  = 125
	// exactly is more digits than a sum or difference of two such numbers can have.
	exactly = 300
)

// parseNumber returns a number as it is stored: without an exponent, and without zeros that say nothing.
func parseNumber(text string) (string, error) {
	d, _, err := apd.NewFromString(text)
	if err != nil || d.Form != apd.Finite {
		return "", invalid("The parameter cannot be converted to a numeric value: %s", text)
	}
	return formatNumber(d)
}

func formatNumber(d *apd.Decimal) (string, error) {
	if d.IsZero() {
		return "0", nil
	}
	d.Reduce(d)
	switch magnitude := d.NumDigits() + int64(d.Exponent) - 1; {
	case magnitude > mostExponent:
		return "", invalid("Number overflow. Attempting to store a number with magnitude larger than supported range")
	case magnitude < leastExponent:
		return "", invalid("Number underflow. Attempting to store a number with magnitude smaller than supported range")
	case d.NumDigits() > mostDigits:
		return "", invalid("Attempting to store more than 38 significant digits in a Number")
	}
	return d.Text('f'), nil
}

// decimal reads a number that parseNumber has returned.
func decimal(text string) *apd.Decimal {
	d, _, err := apd.NewFromString(text)
	if err != nil {
		panic(err) // it was read before
	}
	return d
}

func compareNumbers(a, b string) int { return decimal(a).Cmp(decimal(b)) }

// add returns a + b, or a - b.
func add(a, b value, minus bool) (value, error) {
	var d apd.Decimal
	f := apd.BaseContext.WithPrecision(exactly).Add
	if minus {
		f = apd.BaseContext.WithPrecision(exactly).Sub
	}
	if _, err := f(&d, decimal(a.text), decimal(b.text)); err != nil {
		return value{}, invalid("Number overflow: %v", err)
	}
	text, err := formatNumber(&d)
	return value{kind: kindNumber, text: text}, err
}

// sizeOfNumber is a byte for each two digits, and one more.
func sizeOfNumber(text string) int {
	digits := strings.Trim(strings.NewReplacer("-", "", ".", "").Replace(text), "0")
	return (len(digits)+1)/2 + 1
}
