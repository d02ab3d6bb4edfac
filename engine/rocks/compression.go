package rocks

import (
	"fmt"

	"github.com/linxGnu/grocksdb"
)

// codec is a compression algorithm of table files.
type codec struct {
	id     grocksdb.CompressionType
	option string // its name in RocksDB's options
	stored string // its name in the properties of a file
}

var (
	plainCodec  = codec{grocksdb.NoCompression, "kNoCompression", "NoCompression"}
	snappyCodec = codec{grocksdb.SnappyCompression, "kSnappyCompression", "Snappy"}
	lz4Codec    = codec{grocksdb.LZ4Compression, "kLZ4Compression", "LZ4"}
	zstdCodec   = codec{grocksdb.ZSTDCompression, "kZSTD", "ZSTD"}
)

// compression says how the levels of a store are compressed. The last level has most of the data,
// and the others are rewritten soon.
type compression struct {
	upper, last codec
	level       int // of the last level's codec
	dictionary  int // bytes for each file of the last level; 0: none
	sample      int // bytes from which a dictionary is made
}

// defaultLevel stands for the codec's own default.
const defaultLevel = 32767

// A block of 4 KiB is too small for zstd to learn from, and larger blocks make gets decode more. So
// each file has a dictionary; see BenchmarkCompression.
var zstdCompression = compression{upper: lz4Codec, last: zstdCodec, level: 1, dictionary: 8 << 10, sample: 128 << 10}

// compressions are the values of Options.Compression.
var compressions = map[string]compression{
	"":       zstdCompression,
	"zstd":   zstdCompression,
	"lz4":    {upper: lz4Codec, last: lz4Codec, level: defaultLevel},
	"snappy": {upper: snappyCodec, last: snappyCodec, level: defaultLevel},
	"none":   {upper: plainCodec, last: plainCodec, level: defaultLevel},
}

// dictionaryBuffer bounds the blocks that a compaction holds back to sample them. By default it
// would hold a whole file.
const dictionaryBuffer = 4 << 20

// configure sets the compression of a store that is about to be opened.
func (c compression) configure(cf *grocksdb.Options) {
	cf.SetCompression(c.upper.id)
	cf.SetBottommostCompression(c.last.id)
	// Training costs more and gains nothing over samples. This call also disables the last level's
	// options, so it comes first.
	cf.SetBottommostCompressionOptionsZstdDictTrainer(false)
	o := grocksdb.NewDefaultCompressionOptions()
	o.Level, o.MaxDictBytes = c.level, c.dictionary
	cf.SetBottommostCompressionOptions(o, true)
	cf.SetBottommostCompressionOptionsZstdMaxTrainBytes(c.sample, true)
	cf.SetBottommostCompressionOptionsMaxDictBufferBytes(dictionaryBuffer, true)
}

// options returns the settings that change the compression of an open store.
func (c compression) options() string {
	return fmt.Sprintf("compression=%s;bottommost_compression=%s;bottommost_compression_opts={enabled=true;level=%d;"+
		"max_dict_bytes=%d;zstd_max_train_bytes=%d;max_dict_buffer_bytes=%d;use_zstd_dict_trainer=false}",
		c.upper.option, c.last.option, c.level, c.dictionary, c.sample, dictionaryBuffer)
}
