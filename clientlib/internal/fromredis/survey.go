package fromredis

import (
	"context"
	"errors"

	"pegasus/clientlib/internal/redisconn"
)

// Survey is the server's description of itself.
type Survey struct {
	Keys    map[int]int64 // by database
	Cluster bool          // it is a Redis Cluster node, which has only some of the keys
}

// SurveyOf queries a server with INFO.
func SurveyOf(ctx context.Context, s *redisconn.Server) (Survey, error) {
	c, err := s.Dial(ctx)
	if err != nil {
		return Survey{}, err
	}
	defer c.Close()
	info, err := c.Do(words("INFO"))
	all := redisconn.ParseInfo(info)
	survey := Survey{Keys: redisconn.Keyspace(all), Cluster: all["cluster_enabled"] == "1"}
	if err == nil && all["master_repl_offset"] == "" {
		err = errors.New("it does not accept replicas: INFO has no master_repl_offset. Name a Redis that has the keys, not a sentinel or a proxy")
	}
	return survey, err
}
