package chaos

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/travisjeffery/jocko/test/tier"
)

// delayMTU is large, so that the test copies few packets.
const delayMTU = 32 << 10

type delayedPacket struct {
	data []byte
	due  time.Time
}

// delay routes the packets between distant hosts through TUN devices, and holds each for oneWay, which must be symmetric.
// Unlike a proxy, that leaves TCP to the hosts, and unlike netem it needs no optional kernel module.
func (h *hosts) delay(oneWay func(from, to int) time.Duration) {
	var copying sync.WaitGroup
	h.t.Cleanup(copying.Wait)
	var devices []*os.File
	for host := range h.n + 1 {
		devices = append(devices, h.addTUN(host))
	}
	for from, device := range devices {
		queues := make(map[int]chan delayedPacket)
		for to := range devices {
			if oneWay(from, to) == 0 {
				continue
			}
			h.ipOn(from, "route add "+hostIP(to)+" dev "+device.Name()+" src "+hostIP(from))
			queue := make(chan delayedPacket, 4096)
			queues[to] = queue
			copying.Go(func() { deliverPackets(queue, devices[to]) })
		}
		copying.Go(func() {
			readPackets(device, func(to int, packet []byte) {
				_, isCut := h.cut.Load([2]int{from, to})
				if queues[to] != nil && !isCut && !h.stalled.Load().drops(from, to, packet) {
					queues[to] <- delayedPacket{bytes.Clone(packet), time.Now().Add(oneWay(from, to))}
				}
			})
			for _, queue := range queues {
				close(queue)
			}
		})
	}
}

// A stalledConnection is one TCP connection between two distant hosts, on which the sender's packets no longer arrive.
// A connection is identified by its source port and its destination port, as they appear in the TCP header.
type stalledConnection struct {
	from, to int

	mu        sync.Mutex
	sentBytes map[uint32]int // by connection; stallConnection chooses from these
	chosen    uint32         // 0 until then
}

// stallConnection permanently stalls the connection that sends the most bytes from one distant host to another. Between
// brokers, that is one which replicates. Their other connections continue, as when a firewall or a route loses a single flow.
func (h *hosts) stallConnection(from, to int) {
	const observationTime = 2 * time.Second
	s := &stalledConnection{from: from, to: to, sentBytes: make(map[uint32]int)}
	h.stalled.Store(s)
	time.Sleep(observationTime)
	s.mu.Lock()
	defer s.mu.Unlock()
	for connection, size := range s.sentBytes {
		if size > s.sentBytes[s.chosen] {
			s.chosen = connection
		}
	}
	if s.chosen == 0 {
		h.t.Fatalf("host %d sends nothing to host %d", from, to)
	}
}

// drops counts an IPv4 packet, and reports whether it belongs to the stalled connection. s may be nil.
func (s *stalledConnection) drops(from, to int, packet []byte) bool {
	const protocolByte = 9
	if s == nil || from != s.from || to != s.to || packet[protocolByte] != unix.IPPROTO_TCP {
		return false
	}
	headerSize := 4 * int(packet[0]&0xf)
	connection := binary.BigEndian.Uint32(packet[headerSize:])
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sentBytes[connection] += len(packet)
	return connection == s.chosen
}

// addTUN gives a host a device whose packets the test reads and writes.
func (h *hosts) addTUN(host int) *os.File {
	name := fmt.Sprint("wan", host)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		tier.Missing(h.t, "opening /dev/net/tun: %v", err)
	}
	request, err := unix.NewIfreq(name)
	Must(h.t, err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	Must(h.t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	device := os.NewFile(uintptr(fd), name)
	h.t.Cleanup(func() { device.Close() })
	if host > 0 {
		h.ip("link set " + name + " netns " + hostName(host))
	}
	h.ipOn(host, fmt.Sprintf("link set %s mtu %d up", name, delayMTU))
	return device
}

// readPackets passes each IPv4 packet to send, with the host of its destination, until the device is closed.
func readPackets(device *os.File, send func(to int, packet []byte)) {
	const lastDestinationByte = 19
	buf := make([]byte, delayMTU)
	for {
		size, err := device.Read(buf)
		if err != nil {
			return
		}
		if buf[0]>>4 == 4 {
			send(int(buf[lastDestinationByte])-firstHostByte, buf[:size])
		}
	}
}

func deliverPackets(queue <-chan delayedPacket, device *os.File) {
	for p := range queue {
		time.Sleep(time.Until(p.due))
		_, _ = device.Write(p.data) // a network may lose a packet
	}
}
