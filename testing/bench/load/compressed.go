package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// decoder is what the three decompressors have in common.
type decoder interface {
	io.Reader
	Reset(io.Reader) error
}

// compressedClient expects pages in the content coding of -encoding.
type compressedClient struct {
	http1Client
	decoder          decoder
	compressed, page bytes.Buffer
}

func newCompressedClient() client {
	pages() // before the clock starts
	return &compressedClient{decoder: newDecoder(*encoding)}
}

func newDecoder(encoding string) decoder {
	switch encoding {
	case "br":
		return brotli.NewReader(nil)
	case "zstd":
		return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)))
	default:
		return new(gzip.Reader)
	}
}

// ask reports the compressed size as the length.
func (c *compressedClient) ask(r *request) (head, error) {
	h, err := c.exchange(r.host, r.wire)
	if err == nil && (h.status != 200 || h.encoding != *encoding) {
		err = fmt.Errorf("%s%s is answered with %+v", r.host, r.path, h)
	}
	if err == nil {
		err = c.readBody(h)
		h.length = c.compressed.Len()
	}
	if err == nil {
		err = c.checkPage()
	}
	if err != nil {
		c.close()
	}
	return h, err
}

func (c *compressedClient) readBody(h head) error {
	c.compressed.Reset()
	if !h.chunked {
		_, err := io.CopyN(&c.compressed, c.reader, int64(h.length))
		return err
	}
	if _, err := c.compressed.ReadFrom(httputil.NewChunkedReader(c.reader)); err != nil {
		return err
	}
	return compare(c.reader, []byte("\r\n"))
}

func (c *compressedClient) checkPage() error {
	c.page.Reset()
	if err := c.decoder.Reset(bytes.NewReader(c.compressed.Bytes())); err != nil {
		return err
	}
	if _, err := c.page.ReadFrom(c.decoder); err != nil {
		return err
	}
	if !isPage(c.page.Bytes()) {
		return errors.New("the body does not decompress to a page")
	}
	return nil
}
