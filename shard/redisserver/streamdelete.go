package redisserver

func init() {
	handle(map[string]handler{"xdelex": {check: primariesKnowCommand}, "xackdel": {check: primariesKnowCommand}})
}
