package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// Distant brokers listen for each other at nearAddress, and advertise farAddress. A TUN device returns each packet for
// farAddress after half the round trip, with its two addresses swapped. Unlike a proxy, that leaves TCP's windows to
// the brokers, and unlike netem it needs no optional kernel module. Clients stay on loopback.
const (
	zoneRoundTrip      = 2 * time.Millisecond
	continentRoundTrip = 200 * time.Millisecond
	nearAddress        = "198.18.0.1"
	farAddress         = "198.18.0.2"
	delayDevice        = "delay0"
	// namespaceVariable is set for the process that runs the distant workloads in a network namespace of its own.
	namespaceVariable = "BENCH_OWN_NETWORK"
)

// distant returns a workload like cluster's, with zoneRoundTrip between the brokers.
func distant(name, title string, run func(context.Context, *env) (values, error), goals ...goal) *workload {
	w := cluster(name, fmt.Sprintf("%s with %v between the brokers", title, zoneRoundTrip), run, goals...)
	w.roundTrip = zoneRoundTrip
	return w
}

// runInNamespace runs jobs in a copy of this process, which prints and stores their results itself.
func runInNamespace(ctx context.Context, dir string, jobs []job) error {
	// The namespace cannot download anything.
	binary, err := brokers.BuildJocko(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(jobs[0].variants, func(name string) bool { return brokerVariants[name].kind == brokers.Kafka }) {
		if _, err := brokers.ServerJars.Dir(ctx); err != nil {
			return err
		}
	}
	var names []string
	for _, j := range jobs {
		names = append(names, j.w.name)
	}
	args := slices.Concat([]string{"--net", "--map-root-user"}, os.Args, []string{"-only", strings.Join(names, ","), "-dir", dir})
	cmd := exec.CommandContext(ctx, "unshare", args...)
	cmd.Env = append(os.Environ(), namespaceVariable+"=1", "JOCKO_BINARY="+binary)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run %v in a network namespace: %w", names, err)
	}
	return nil
}

// configureDistance makes a broker replicate through the delay.
func configureDistance(kind brokers.Kind, node int, o *brokers.Options) {
	const basePort = 9100 // nothing else listens at nearAddress
	port := basePort + node
	if kind == brokers.Jocko {
		o.Config["cluster.listener"] = fmt.Sprintf("%s:%d", nearAddress, port)
		o.Config["serf.listener"] = fmt.Sprintf("%s:%d", nearAddress, port+100)
		o.Config["cluster.join"] = fmt.Sprintf("%s:%d", farAddress, basePort+101)
		o.Config["cluster.advertised.host"] = farAddress
		o.Config["cluster.secret"] = "the secret of this benchmark's brokers"
		return
	}
	o.Config["listeners"] += fmt.Sprintf(",REPLICATION://%s:%d", nearAddress, port)
	o.Config["advertised.listeners"] = fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,REPLICATION://%s:%d", o.Port, farAddress, port)
	o.Config["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,REPLICATION:PLAINTEXT"
	o.Config["inter.broker.listener.name"] = "REPLICATION"
	for _, key := range []string{"socket.send.buffer.bytes", "socket.receive.buffer.bytes", "replica.socket.receive.buffer.bytes"} {
		o.Config[key] = "-1" // sized by the kernel, like Jocko's
	}
}

// startDelay sets up the namespace's network, and delays packets until the process exits.
func startDelay(roundTrip time.Duration) error {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(delayDevice)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	// With the offloads of a network card, a packet has up to 64 KiB and needs no checksum.
	err = errors.Join(unix.IoctlIfreq(fd, unix.TUNSETIFF, request), unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4))
	if err != nil {
		return fmt.Errorf("create %s: %w", delayDevice, err)
	}
	for _, args := range [][]string{
		{"link", "set", "lo", "up"},
		{"address", "add", nearAddress, "peer", farAddress, "dev", delayDevice},
		{"link", "set", delayDevice, "txqueuelen", itoa(maxDelayedPackets), "up"},
	} {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %v: %w: %s", args, err, out)
		}
	}
	queue := make(chan *packet, maxDelayedPackets)
	go receivePackets(fd, queue, roundTrip)
	go returnPackets(fd, queue)
	return nil
}

const (
	maxDelayedPackets = 4096
	virtioHeaderSize  = 10
)

type packet struct {
	buf  [virtioHeaderSize + 1<<16]byte
	size int
	due  time.Time
}

var packets = sync.Pool{New: func() any { return new(packet) }}

func receivePackets(fd int, queue chan<- *packet, roundTrip time.Duration) {
	for {
		p := packets.Get().(*packet)
		size, err := unix.Read(fd, p.buf[:])
		if err != nil && !errors.Is(err, unix.EINTR) {
			panic(fmt.Sprintf("read from %s: %v", delayDevice, err))
		}
		ip := p.buf[virtioHeaderSize:]
		if err != nil || ip[0]>>4 != 4 {
			continue
		}
		source, destination := (*[4]byte)(ip[12:]), (*[4]byte)(ip[16:])
		*source, *destination = *destination, *source // checksums are sums, so they stay valid
		p.size = size
		p.due = time.Now().Add(roundTrip / 2)
		queue <- p
	}
}

func returnPackets(fd int, queue <-chan *packet) {
	defer preciseSleep()()
	for p := range queue {
		for time.Now().Before(p.due) {
			sleepPrecisely(time.Until(p.due))
		}
		_, _ = unix.Write(fd, p.buf[:p.size]) // TCP retransmits a lost packet
		packets.Put(p)
	}
}
