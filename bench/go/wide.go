// The operations of the group `wide`, as in src/wide/storeOperations.ts and workOperations.ts.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

const deletedKeys = 5000

type store struct {
	*clientv3.Client
	value func() string
}

type item struct {
	Id   int      `json:"id"`
	Name string   `json:"name"`
	Tags []string `json:"tags"`
}

func expect(actual, expected int) {
	if actual != expected {
		log.Fatalf("Expected %d, but got %d.", expected, actual)
	}
}

func keyIn(prefix string, index int) string { return fmt.Sprint(prefix, 10000000+index) }

func (s store) write(prefix string, count int) {
	commit := func(_, serial int) {
		var puts []clientv3.Op
		for i := 100 * serial; i < 100*(serial+1) && i < count; i++ {
			puts = append(puts, clientv3.OpPut(keyIn(prefix, i), s.value()))
		}
		expect(len(must(s.Txn(ctx).Then(puts...).Commit()).Responses), len(puts))
	}
	if count <= 100 {
		commit(0, 0)
	} else {
		run(job{Callers: 8, Count: count / 100}, []func(int, int){commit})
	}
}

func (s store) count(prefix string) int {
	return int(must(s.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count)
}

// Peers share servers, so only the first one writes the data. Returns the revision at which the prefix began.
func (s store) ensure(prefix string, fill func()) int64 {
	if s.count(prefix) == 0 {
		fill()
	}
	releaseReadBuffer(s.Client)
	return must(s.Get(ctx, keyIn(prefix, 0))).Kvs[0].CreateRevision
}

// Reads pages of 1,000 keys at one revision. Returns the values and that revision.
func (s store) pages(prefix string) (values map[string][]byte, revision int64) {
	values = map[string][]byte{}
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix))
	for from := prefix; ; {
		page := must(s.Get(ctx, from, end, clientv3.WithLimit(1000), clientv3.WithRev(revision)))
		if revision == 0 {
			revision = page.Header.Revision
		}
		for _, entry := range page.Kvs {
			values[string(entry.Key)] = entry.Value
		}
		if !page.More {
			return
		}
		from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
}

// Returns nil if the operation is not a read.
func (s store) prepareRead(j job) func(caller, serial int) {
	prefix := fmt.Sprint(j.Keys, "x", j.ValueBytes, "/")
	filled := func(operation func()) func(int, int) {
		s.ensure(prefix, func() { s.write(prefix, j.Keys) })
		return func(_, _ int) { operation() }
	}
	switch j.Op {
	case "read":
		return filled(func() {
			expect(len(must(s.Get(ctx, keyIn(prefix, rand.Intn(j.Keys)))).Kvs[0].Value), j.ValueBytes)
		})
	case "count":
		return func(_, _ int) { expect(s.count("key/"), j.Keys) }
	case "count-prefix":
		return filled(func() { expect(s.count(prefix), j.Keys) })
	case "pages", "cache":
		return filled(func() {
			values, revision := s.pages(prefix)
			expect(len(values), j.Keys)
			if j.Op == "cache" {
				watching, stop := context.WithCancel(ctx)
				defer stop()
				from := clientv3.WithRev(revision + 1)
				created := <-s.Watch(watching, prefix, clientv3.WithPrefix(), from, clientv3.WithCreatedNotify())
				check(created.Err())
			}
		})
	case "earlier":
		prefix = fmt.Sprint("earlier-", j.Keys, "/")
		revision := s.ensure(prefix, func() {
			s.write(prefix, 10)
			s.write(prefix, 10)
			for left := j.Keys; left > 0; left -= 1000 {
				s.write("later/", 1000)
			}
		})
		return func(_, _ int) {
			entries := must(s.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision))).Kvs
			expect(len(entries), 10)
			expect(int(entries[0].Version), 1)
		}
	case "replay":
		prefix = fmt.Sprint("replay-", j.Keys, "/")
		from := s.ensure(prefix, func() {
			must(s.Put(ctx, keyIn(prefix, 0), s.value()))
			put := func(_, serial int) { must(s.Put(ctx, keyIn(prefix, serial+1), s.value())) }
			run(job{Callers: 64, Count: j.Keys - 1}, []func(int, int){put})
		})
		return func(_, _ int) {
			watching, stop := context.WithCancel(ctx)
			defer stop()
			seen := 0
			for response := range s.Watch(watching, prefix, clientv3.WithPrefix(), clientv3.WithRev(from)) {
				if seen += len(response.Events); seen >= j.Keys {
					break
				}
			}
			expect(seen, j.Keys)
		}
	}
	return nil
}

func (s store) prepareWide(j job) func(caller, serial int) {
	if read := s.prepareRead(j); read != nil {
		return read
	}
	own := fmt.Sprint(j.Op, "-", os.Getpid(), "-", j.Keys, "-", j.Callers, "/")
	switch j.Op {
	case "object":
		releaseReadBuffer(s.Client)
		items := make([]item, j.Keys)
		for id := range items {
			items[id] = item{id, fmt.Sprint("Item ", id), []string{"a", "b"}}
		}
		return func(caller, _ int) {
			must(s.Put(ctx, keyIn(own, caller), string(must(json.Marshal(items)))))
			var read []item
			check(json.Unmarshal(must(s.Get(ctx, keyIn(own, caller))).Kvs[0].Value, &read))
			expect(len(read), j.Keys)
		}
	case "txn-puts":
		return func(caller, _ int) { s.write(fmt.Sprint("txn-", caller, "/"), j.Keys) }
	case "update":
		s.write(own, j.Callers)
		releaseReadBuffer(s.Client)
		return func(caller, _ int) {
			key := keyIn(own, caller)
			unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", must(s.Get(ctx, key)).Kvs[0].ModRevision)
			expect(len(must(s.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, s.value())).Commit()).Responses), 1)
		}
	case "delete-range":
		s.write(own, deletedKeys)
		return func(_, serial int) {
			end := clientv3.WithRange(keyIn(own, (serial+1)*j.Keys))
			expect(int(must(s.Delete(ctx, keyIn(own, serial*j.Keys), end)).Deleted), j.Keys)
		}
	case "lead":
		var elections []*concurrency.Election
		for i := 0; i < j.Callers; i++ {
			elections = append(elections, concurrency.NewElection(must(concurrency.NewSession(s.Client)), keyIn(own, i)))
		}
		return func(caller, _ int) {
			check(elections[caller].Campaign(ctx, ""))
			check(elections[caller].Resign(ctx))
		}
	case "keep-alive":
		var leases []clientv3.LeaseID
		for i := 0; i < j.Callers; i++ {
			leases = append(leases, must(s.Grant(ctx, 60)).ID)
		}
		return func(caller, _ int) { expect(int(must(s.KeepAliveOnce(ctx, leases[caller])).TTL), 60) }
	}
	panic("Unknown operation " + j.Op)
}
