package chaos

import (
	"bytes"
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
				if queues[to] != nil && !isCut {
					queues[to] <- delayedPacket{bytes.Clone(packet), time.Now().Add(oneWay(from, to))}
				}
			})
			for _, queue := range queues {
				close(queue)
			}
		})
	}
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
