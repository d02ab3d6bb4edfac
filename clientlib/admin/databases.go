package admin

import "context"

// RedisDatabases returns the tables that are the Redis databases 0, 1 and so on. It is empty while
// the cluster has no list, and each server uses its own redis.tables.
func (a Admin) RedisDatabases(ctx context.Context) ([]string, error) {
	answer, err := a.leaderQuery(ctx, "redis.databases")
	switch {
	case isUnknownCommand(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return answer.Databases, nil
}

// SetRedisDatabases replaces that list on all servers. They close the connections whose number now
// has another table. From then on, configuration files can only append to the list.
func (a Admin) SetRedisDatabases(ctx context.Context, tables ...string) error {
	_, err := a.leaderCommand(ctx, "redis.set_databases", tables...)
	return err
}
