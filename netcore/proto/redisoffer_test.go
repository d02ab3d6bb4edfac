package proto

import "testing"

func TestRelease150SkipsTheAddressesOfARedisOffer(t *testing.T) {
	sent := PeerNode{Redis: &RedisOffer{Port: 1, Since: 2, Address: RedisAddress{"a", 3}, Sentinel: RedisAddress{"::1", 4}}}
	var got PeerNode
	if err := Unmarshal(Marshal(nil, &sent), &got); err != nil || *got.Redis != *sent.Redis {
		t.Errorf("got %+v, %v", got.Redis, err)
	}
	var released struct {
		Port  int32 `thrift:"1"`
		Since int64 `thrift:"2"`
	}
	if err := Unmarshal(Marshal(nil, sent.Redis), &released); err != nil || released.Port != 1 || released.Since != 2 {
		t.Errorf("release 1.5.0 reads %+v, %v", released, err)
	}
}
