// The load generator for etcd's Go client. It follows the protocol of src/compare/load.ts.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/pkg/transport"
)

type job struct {
	Op                                            string
	Endpoints                                     []string
	Callers, Connections, Keys, ValueBytes, Count int
	Seconds, Rate                                 float64
	Tls                                           *struct{ CaFile, CertFile, KeyFile string }
}

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func keyAt(index int) string { return keyIn("key/", index) }

// etcd 3.4 copies its whole read buffer for each get. The buffer keeps the size of the largest burst of writes until
// the backend commits without a key write, so the rate of gets would depend on the earlier scenarios. Granting and
// revoking a lease causes such commits. The backend commits every 100 ms.
func releaseReadBuffer(c *clientv3.Client) {
	if !strings.HasPrefix(must(c.Status(ctx, c.Endpoints()[0])).Version, "3.4.") {
		return
	}
	time.Sleep(300 * time.Millisecond)
	lease := must(c.Grant(ctx, 60))
	time.Sleep(300 * time.Millisecond)
	must(c.Revoke(ctx, lease.ID))
	time.Sleep(300 * time.Millisecond)
}

func prepare(j job, c *clientv3.Client, pool string) func(caller, serial int) {
	key := func() string { return keyAt(rand.Intn(j.Keys)) }
	value := func() string { return pool[rand.Intn(len(pool)-j.ValueBytes):][:j.ValueBytes] }
	switch j.Op {
	case "put", "get", "mix":
		if j.Op != "put" {
			releaseReadBuffer(c)
		}
		return func(_, serial int) {
			if j.Op == "put" || j.Op == "mix" && serial%10 == 0 {
				must(c.Put(ctx, key(), value()))
			} else if must(c.Get(ctx, key())).Count != 1 {
				log.Fatal("A preloaded key is missing.")
			}
		}
	case "preload":
		return func(_, serial int) {
			var puts []clientv3.Op
			for i := 1; i <= 100; i++ {
				puts = append(puts, clientv3.OpPut(keyAt(j.Keys-serial*100-i), value()))
			}
			must(c.Txn(ctx).Then(puts...).Commit())
		}
	case "txn":
		return func(_, _ int) {
			i := rand.Intn(j.Keys - 1)
			exists := clientv3.Compare(clientv3.Version(keyAt(i)), ">", 0)
			puts := []clientv3.Op{clientv3.OpPut(keyAt(i), value()), clientv3.OpPut(keyAt(i+1), value())}
			if !must(c.Txn(ctx).If(exists).Then(puts...).Commit()).Succeeded {
				log.Fatal("A preloaded key is missing.")
			}
		}
	case "lock":
		var locks []*concurrency.Mutex
		for i := 0; i < j.Callers; i++ {
			locks = append(locks, concurrency.NewMutex(must(concurrency.NewSession(c)), fmt.Sprint("lock/", i%j.Keys)))
		}
		return func(caller, _ int) {
			check(locks[caller].Lock(ctx))
			check(locks[caller].Unlock(ctx))
		}
	case "hold-lock":
		lock := concurrency.NewMutex(must(concurrency.NewSession(c, concurrency.WithTTL(3))), fmt.Sprint("hold-", j.Keys))
		return func(_, _ int) { check(lock.Lock(ctx)) }
	case "watch":
		watched := fmt.Sprint("watched-", os.Getpid())
		watches := make([]clientv3.WatchChan, j.Keys)
		for i := range watches {
			watches[i] = c.Watch(ctx, watched, clientv3.WithCreatedNotify())
			<-watches[i]
		}
		return func(_, _ int) {
			must(c.Put(ctx, watched, value()))
			for _, watch := range watches {
				if len((<-watch).Events) != 1 {
					log.Fatal("A watch ended.")
				}
			}
		}
	case "probe":
		// etcd drops a write that was forwarded to a dead leader, so a new attempt starts every 20 ms.
		return func(_, _ int) {
			attempts, done := context.WithCancel(ctx)
			for attempts.Err() == nil {
				go func() {
					if _, err := c.Put(attempts, "probe", ""); err == nil {
						done()
					}
				}()
				select {
				case <-attempts.Done():
				case <-time.After(20 * time.Millisecond):
				}
			}
		}
	case "compact":
		return func(_, _ int) {
			if revision := must(c.Put(ctx, "probe", "")).Header.Revision - 100000; revision > 0 {
				must(c.Compact(ctx, revision, clientv3.WithCompactPhysical()))
			}
		}
	}
	return store{c, value}.prepareWide(j)
}

func run(j job, operations []func(int, int)) map[string]any {
	var group sync.WaitGroup
	var mutex sync.Mutex
	var next atomic.Int64
	micros := []int64{}
	start := time.Now()
	call := func(caller, serial int, from time.Time) {
		operations[caller%len(operations)](caller, serial)
		elapsed := time.Since(from).Microseconds()
		mutex.Lock()
		micros = append(micros, elapsed)
		mutex.Unlock()
	}
	for i := 0; float64(i) < j.Rate*j.Seconds; i++ {
		due := start.Add(time.Duration(float64(i) / j.Rate * 1e9))
		time.Sleep(time.Until(due))
		group.Add(1)
		go func(i int) { defer group.Done(); call(i, i, due) }(i)
	}
	for i := 0; j.Rate == 0 && i < j.Callers; i++ {
		group.Add(1)
		go func(caller int) {
			defer group.Done()
			for {
				serial := int(next.Add(1) - 1)
				if serial >= j.Count && time.Since(start).Seconds() >= j.Seconds {
					return
				}
				call(caller, serial, time.Now())
			}
		}(i)
	}
	group.Wait()
	return map[string]any{"seconds": time.Since(start).Seconds(), "micros": micros}
}

func main() {
	bytes := make([]byte, 1<<22)
	rand.Read(bytes)
	pool := string(bytes)
	var clients []*clientv3.Client
	var operations []func(int, int)
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var j job
		check(input.Decode(&j))
		if j.Op == "close" {
			for _, client := range clients {
				client.Close()
			}
			clients, operations = nil, nil
			fmt.Println(`{"seconds":0,"micros":[]}`)
			continue
		}
		for len(clients) < j.Connections {
			config := clientv3.Config{Endpoints: j.Endpoints}
			if j.Tls != nil {
				files := transport.TLSInfo{TrustedCAFile: j.Tls.CaFile, CertFile: j.Tls.CertFile, KeyFile: j.Tls.KeyFile}
				config.TLS = must(files.ClientConfig())
			}
			client := must(clientv3.New(config))
			clients, operations = append(clients, client), append(operations, prepare(j, client, pool))
		}
		check(json.NewEncoder(os.Stdout).Encode(run(j, operations)))
	}
}
