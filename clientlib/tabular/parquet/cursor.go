package parquet

import (
	"bytes"
	"errors"
	"io"

	"github.com/klauspost/compress/snappy"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// cursor reads the values of one leaf in one row group.
type cursor struct {
	in    io.ReaderAt
	chunk parquet.ColumnChunk
	meta  *format.ColumnMetaData

	pages     parquet.Pages
	pagesRead int
	repaired  bool
	page      parquet.Page
	values    parquet.ValueReader
	batch     []parquet.Value
	left      []parquet.Value
}

func (c *cursor) open(in io.ReaderAt, chunk parquet.ColumnChunk, meta *format.ColumnMetaData) {
	if c.batch == nil {
		c.batch = make([]parquet.Value, 128)
	}
	*c = cursor{in: in, chunk: chunk, meta: meta, pages: chunk.Pages(), batch: c.batch}
}

// close fails if the chunk has more values than its group has rows.
func (c *cursor) close() error {
	if c.pages == nil {
		return nil
	}
	_, err := c.peek()
	switch {
	case err == nil:
		err = errors.New("more values than rows")
	case errors.Is(err, io.EOF):
		err = nil
	}
	err = errors.Join(err, c.pages.Close())
	c.pages = nil
	return err
}

// peek returns the next value, or io.EOF. Its bytes are valid until the following value is read.
func (c *cursor) peek() (parquet.Value, error) {
	for len(c.left) == 0 {
		if c.values == nil {
			if err := c.nextPage(); err != nil {
				return parquet.Value{}, err
			}
		}
		n, err := c.values.ReadValues(c.batch)
		c.left = c.batch[:n]
		if err != nil && !errors.Is(err, io.EOF) {
			return parquet.Value{}, err
		}
		if err != nil || n == 0 {
			c.values = nil
		}
	}
	return c.left[0], nil
}

var errFewValues = errors.New("fewer values than rows")

func (c *cursor) take() (parquet.Value, error) {
	v, err := c.peek()
	switch {
	case err == nil:
		c.left = c.left[1:]
	case errors.Is(err, io.EOF):
		err = errFewValues
	}
	return v, err
}

func (c *cursor) nextPage() (err error) {
	if c.page != nil {
		parquet.Release(c.page)
	}
	c.page, err = c.pages.ReadPage()
	if errors.Is(err, snappy.ErrCorrupt) && !c.repaired {
		if err = c.reopenRepaired(); err == nil {
			c.page, err = c.pages.ReadPage()
		}
	}
	if err != nil {
		c.page = nil
		return err
	}
	c.pagesRead++
	c.values = c.page.Values()
	return nil
}

// reopenRepaired continues in a copy of the chunk in which empty v2 pages are marked as
// uncompressed. For a page of nulls, parquet-java stores no bytes at all, which is not valid
// Snappy.
func (c *cursor) reopenRepaired() error {
	c.repaired = true
	start := c.meta.DataPageOffset
	if offset := c.meta.DictionaryPageOffset; offset > 0 {
		start = min(start, offset)
	}
	old, err := io.ReadAll(io.NewSectionReader(c.in, start, c.meta.TotalCompressedSize))
	if err != nil {
		return err
	}
	chunk, err := markEmptyPages(old)
	if err != nil {
		return err
	}
	file, ok := c.chunk.(*parquet.FileColumnChunk)
	if err := c.pages.Close(); err != nil || !ok {
		return errors.Join(err, snappy.ErrCorrupt)
	}
	size := c.meta.TotalCompressedSize
	c.meta.TotalCompressedSize = int64(len(chunk)) // PagesFrom takes the length from here
	c.pages = file.PagesFrom(shifted{bytes.NewReader(chunk), start})
	c.meta.TotalCompressedSize = size
	for range c.pagesRead {
		page, err := c.pages.ReadPage()
		if err != nil {
			return err
		}
		parquet.Release(page)
	}
	return nil
}

func markEmptyPages(chunk []byte) (out []byte, err error) {
	var protocol thrift.CompactProtocol
	in := bytes.NewBuffer(chunk)
	for in.Len() > 0 {
		var h format.PageHeader
		if err := thrift.NewDecoder(protocol.NewReader(in)).Decode(&h); err != nil {
			return nil, err
		}
		if v2 := &h.DataPageHeaderV2.V; h.DataPageHeaderV2.Valid && h.CompressedPageSize == v2.DefinitionLevelsByteLength+v2.RepetitionLevelsByteLength {
			v2.IsCompressed = thrift.Null[bool]{Valid: true}
		}
		header, err := thrift.Marshal(&protocol, &h)
		if err != nil {
			return nil, err
		}
		out = append(append(out, header...), in.Next(max(0, int(h.CompressedPageSize)))...)
	}
	return out, nil
}

// shifted is a ReaderAt whose data starts at an offset.
type shifted struct {
	io.ReaderAt
	offset int64
}

func (s shifted) ReadAt(b []byte, at int64) (int, error) { return s.ReaderAt.ReadAt(b, at-s.offset) }
