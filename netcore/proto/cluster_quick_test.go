package proto

import (
	"bytes"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

// TestQuickIsTheSame: the hand-written codec writes and reads the same as the schema codec, also
// for bytes from other encoders.
func TestQuickIsTheSame(t *testing.T) {
	for _, gen := range []*rapid.Generator[any]{
		sample[PartitionConfiguration](), sample[PeerNode](), sample[PartitionConfig](), sample[ReplicaReport](), sample[ReplicaLoad](),
		sample[AppInfo](),
	} {
		rapid.Check(t, func(t *rapid.T) {
			v := reflect.ValueOf(gen.Draw(t, "message"))
			typ := v.Type().Elem()
			schema, quick := buildStruct(typ), planOf(typ)
			b := schema.append(nil, v.Elem())
			if got := quick.append(nil, v.Elem()); !bytes.Equal(got, b) {
				t.Fatalf("%+v is written as %x, want %x", v.Elem(), got, b)
			}
			for range rapid.IntRange(0, 2).Draw(t, "faults") {
				i := rapid.IntRange(0, len(b)-1).Draw(t, "at")
				switch rapid.IntRange(0, 2).Draw(t, "fault") {
				case 0:
					b[i] = rapid.Byte().Draw(t, "byte")
				case 1:
					b = append(b[:i:i], b[min(len(b), i+rapid.IntRange(0, 12).Draw(t, "less")):]...)
				case 2:
					b = append(append(b[:i:i], b[:i]...), b[i:]...)
				}
				if len(b) == 0 {
					b = []byte{TStop}
				}
			}
			want, got := reflect.New(typ), reflect.New(typ)
			r1, r2 := NewReader(b), NewReader(b)
			schema.read(&r1, want.Elem(), 0)
			quick.read(&r2, got.Elem(), 0)
			if r1.Err() != r2.Err() || r1.Err() == nil && (r1.Offset() != r2.Offset() || !reflect.DeepEqual(want.Interface(), got.Interface())) {
				t.Fatalf("%x is read as %+v, %v, want %+v, %v", b, got, r2.Err(), want, r1.Err())
			}
		})
	}
}

func sample[T any]() *rapid.Generator[any] {
	return rapid.Map(rapid.Make[T](), func(m T) any { return &m })
}

func TestHelloWithoutApps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := Marshal(nil, sample[NodeHello]().Draw(t, "hello"))
		var want, got NodeHello
		wanted, err := Unmarshal(b, &want), got.UnmarshalWithoutApps(b)
		want.Apps = nil
		if err != wanted || err == nil && !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v, %v, want %+v, %v", got, err, want, wanted)
		}
	})
}

// Maps by partition are written in the order of their keys like all others, whatever those are.
func TestMapsByPartition(t *testing.T) {
	type other int32
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.Int32Range(rapid.Int32Range(-1, 0).Draw(t, "least"), rapid.SampledFrom([]int32{200, 1 << 16}).Draw(t, "most"))
		var quick struct {
			Small map[int32]int32 `thrift:"1"`
			Large map[int32]int64 `thrift:"2"`
		}
		var plain struct {
			Small map[other]int32 `thrift:"1"`
			Large map[other]int64 `thrift:"2"`
		}
		quick.Small, plain.Small, plain.Large = map[int32]int32{}, map[other]int32{}, map[other]int64{}
		quick.Large = rapid.MapOfN(keys, rapid.Int64(), 60, 100).Draw(t, "map")
		for k, v := range quick.Large {
			quick.Small[k], plain.Small[other(k)], plain.Large[other(k)] = int32(v), int32(v), v
		}
		if got, want := Marshal(nil, &quick), Marshal(nil, &plain); !bytes.Equal(got, want) {
			t.Fatalf("%x, want %x", got, want)
		}
	})
}
