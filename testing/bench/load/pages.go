package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
)

// pageCount is how many different pages there are: too many for a processor's caches and branch predictor to learn.
const pageCount = 256

// stamp starts every page with the number of its request, so that no two responses are equal.
const (
	stampStart = "<!-- "
	stamp      = stampStart + "%012d -->"
	stampSize  = len(stampStart) + 12 + len(" -->")
)

var vocabulary = strings.Fields(`the and of to with for in a is on that your from this by are it as or all new more our
you at be an can has will not one free than when made each also into over only most every size light water day long
design quality fabric leather cotton wool jacket boots shirt trousers pocket sole lining collar sleeve zip strap
walking running climbing travel winter summer autumn spring weather mountain river forest coast city trail path camp
warm dry soft strong durable breathable waterproof recycled classic comfortable adjustable reinforced insulated
black brown green navy grey orange olive sand stone delivery returns order stock price offer review customer guide
keeps fits protects packs folds lasts holds dries weighs includes features offers combines reduces improves
between through without during around against under after before while because although wherever
layer seam stitch panel hood cuff heel ankle shoulder waist buckle handle bottle lantern compass blanket
workshop factory supplier material process standard warranty repair service collection edition season range
easily quickly gently firmly naturally carefully especially slightly completely usually always never`)

// pages are product listings in HTML, which gzip compresses to about a fifth, like real pages. They are the same in
// every process, so the client knows what the backend sent.
var pages = sync.OnceValue(func() (all [pageCount][]byte) {
	for number := range all {
		all[number] = listing(rand.New(rand.NewPCG(uint64(number), 0)), *download-stampSize)
	}
	return all
})

func listing(random *rand.Rand, size int) []byte {
	// Words have the frequencies of natural language.
	rank := rand.NewZipf(random, 1.05, 8, uint64(len(vocabulary)-1))
	words := func(count int, separator string) string {
		chosen := make([]string, count)
		for i := range chosen {
			chosen[i] = vocabulary[rank.Uint64()]
		}
		return strings.Join(chosen, separator)
	}
	page := fmt.Appendf(nil, "<!doctype html>\n<html lang=\"en\">\n<head><title>%s</title></head>\n<body>\n", words(6, " "))
	for len(page) < size {
		page = fmt.Appendf(page, `<article class="card card--%s" data-id="%d">
  <a class="card__link" href="/products/%s"><img src="/images/%08x.webp" alt="%s" loading="lazy"></a>
  <h2 class="card__title">%s</h2>
  <p class="card__text">%s.</p>
  <span class="price" data-currency="EUR">%d.%02d</span> <button type="button" class="button">Add to basket</button>
</article>
`, words(1, ""), random.IntN(1e6), words(3, "-"), random.Uint32(), words(4, " "), words(4, " "),
			words(15+random.IntN(40), " "), random.IntN(300), random.IntN(100))
	}
	return page[:size]
}

func appendPage(buffer []byte, request uint64) []byte {
	return append(fmt.Appendf(buffer, stamp, request), pages()[request%pageCount]...)
}

// isPage reports whether this is the page that its stamp names.
func isPage(page []byte) bool {
	if len(page) < stampSize {
		return false
	}
	request, err := strconv.ParseUint(string(page[len(stampStart):][:12]), 10, 64)
	return err == nil && bytes.Equal(page[stampSize:], pages()[request%pageCount])
}
