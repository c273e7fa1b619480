package dynamodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/lock"
)

// retryCheck lets the SDK repeat a request that checks the table, which changes nothing. The check then
// survives throttling, and a clock skew that the SDK corrects for all later requests.
func retryCheck(o *dynamodb.Options) {
	o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) { o.MaxAttempts, o.MaxBackoff = 4, 250*time.Millisecond })
}

// Risks returns the reasons why table could give a lock to two holders, for which [Open] refuses it.
// Each says what to change.
func Risks(table *types.TableDescription) []string {
	if len(table.Replicas) == 0 || table.MultiRegionConsistency == types.MultiRegionConsistencyStrong {
		return nil
	}
	return []string{fmt.Sprintf("table %q is an eventually consistent global table, in which each region grants a lock separately; "+
		"use a table in one region, or one with multi-region strong consistency", aws.ToString(table.TableName))}
}

// checkTable checks the table's description, and sets s.layout. If the user may not read the description,
// it sets s.undescribed instead.
func (s *Store) checkTable(ctx context.Context) error {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	table, err := describe(ctx, s.client, s.config.Table, retryCheck)
	if hasCode(err, codeAccessDenied) && errors.Is(err, lock.ErrRefused) {
		s.undescribed.Store(true)
		if !s.config.Unchecked {
			cmp.Or(s.config.Logger, slog.Default()).WarnContext(ctx, fmt.Sprintf(
				"%s: no permission to check that it is not a global table; allow dynamodb:DescribeTable", s.place))
		}
		return nil
	}
	if err != nil {
		return err
	}
	l := s.candidates[0]
	if !hasSortKey(table) {
		l = s.candidates[len(s.candidates)-1]
	}
	if err := checkKeys(table, l.partitionKey, l.sortKey); err != nil {
		return fmt.Errorf("%w: it is unsuitable: %w", lock.ErrRefused, err)
	}
	if table.TableStatus == types.TableStatusCreating || table.TableStatus == types.TableStatusDeleting {
		return fmt.Errorf("%w: it is %s; wait until it is ACTIVE, as CreateTable does", lock.ErrUnavailable, strings.ToLower(string(table.TableStatus)))
	}
	if err := policy.Check(ctx, "dynamodb", s.config.AllowUnsafe, s.config.Logger, Risks(table)); err != nil {
		return err
	}
	s.layout.Store(&l)
	return nil
}

// probeLayout sets s.layout to the candidate with which key can be read. It uses the caller's key, because a
// policy may allow no other. DynamoDB rejects a read unless the names and types of its key are exactly the
// table's. A write is no such test: it would store a surplus sort key as an ordinary attribute.
func (s *Store) probeLayout(ctx context.Context, key string) error {
	var refusals []string
	for _, l := range s.candidates {
		err := l.checkKey(key)
		if err == nil {
			_, err = s.getItem(ctx, l.key(key), retryCheck)
		}
		if err == nil {
			s.layout.Store(&l)
		}
		if !errors.Is(err, lock.ErrRefused) {
			return err
		}
		refusals = append(refusals, fmt.Sprintf("with %v: %v", l, err))
	}
	return fmt.Errorf("%w: cannot read the item; check the table's keys and the permission dynamodb:GetItem (%s)",
		lock.ErrRefused, strings.Join(refusals, "; "))
}

// layoutFor returns the table's layout, and rejects a key that is invalid in it. It completes the check of
// the table if Open could not. Its errors are definite, because the caller has sent nothing yet.
func (s *Store) layoutFor(ctx context.Context, key string) (*layout, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return nil, err
	}
	var err error
	if s.layout.Load() == nil && !s.undescribed.Load() {
		err = s.checkTable(ctx)
	}
	if s.layout.Load() == nil && err == nil {
		err = s.probeLayout(ctx, key)
	}
	if err != nil {
		return nil, outcome.NotApplied(err)
	}
	l := s.layout.Load()
	return l, l.checkKey(key)
}
