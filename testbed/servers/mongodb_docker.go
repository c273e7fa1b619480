//go:build !lite

package servers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
)

// startMongoContainer runs MongoDB in Docker.
func startMongoContainer(ctx context.Context) (*MongoDB, error) {
	box, err := mongoDBImage.startContainer(ctx, 0)
	if err != nil {
		return nil, err
	}
	m := &MongoDB{uri: localMongoDB(box.address), box: box}
	err = askMongoDB(m.uri, func(client *mongo.Client) error {
		for {
			err := becomePrimary(ctx, client, "127.0.0.1:27017")
			if err == nil {
				return nil
			}
			select {
			case <-time.After(mongoDBPoll):
			case <-ctx.Done():
				return errors.Join(context.Cause(ctx), err)
			}
		}
	})
	if err == nil {
		err = m.introduce(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("servers: %s in Docker: %w", mongoDBImage.reference, err), box.stop())
	}
	m.address = box.address // inside its container it goes by another one
	m.describe += " in Docker"
	return m, nil
}
