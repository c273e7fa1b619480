package dynamodb

import (
	"strings"

	"github.com/cockroachdb/apd/v3"
)

// A number has up to 38 significant digits and a magnitude from 1E-130 to
// 9.99...E+125.
const (
	maxDigits   = 38
	minExponent = -130
	maxExponent = 125
	// exactPrecision is enough digits for the exact sum or difference of two such
	// numbers.
	exactPrecision = 300
)

// parseNumber returns a number in canonical form, without an exponent or redundant
// zeros.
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
	case magnitude > maxExponent:
		return "", invalid("Number overflow. Attempting to store a number with magnitude larger than supported range")
	case magnitude < minExponent:
		return "", invalid("Number underflow. Attempting to store a number with magnitude smaller than supported range")
	case d.NumDigits() > maxDigits:
		return "", invalid("Attempting to store more than 38 significant digits in a Number")
	}
	return d.Text('f'), nil
}

// decimal parses a result of parseNumber.
func decimal(text string) *apd.Decimal {
	d, _, err := apd.NewFromString(text)
	if err != nil {
		panic(err) // it was validated before
	}
	return d
}

func compareNumbers(a, b string) int { return decimal(a).Cmp(decimal(b)) }

// add returns a + b, or a - b if minus is set.
func add(a, b value, minus bool) (value, error) {
	var d apd.Decimal
	f := apd.BaseContext.WithPrecision(exactPrecision).Add
	if minus {
		f = apd.BaseContext.WithPrecision(exactPrecision).Sub
	}
	if _, err := f(&d, decimal(a.text), decimal(b.text)); err != nil {
		return value{}, invalid("Number overflow: %v", err)
	}
	text, err := formatNumber(&d)
	return value{kind: kindNumber, text: text}, err
}

// sizeOfNumber returns a number's size: one byte per two digits, plus one.
func sizeOfNumber(text string) int {
	digits := strings.Trim(strings.NewReplacer("-", "", ".", "").Replace(text), "0")
	return (len(digits)+1)/2 + 1
}
