package main

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rejection is the error response to a Produce request.
type rejection struct {
	code       int16
	throttleMs int32
}

// clientStats counts a client's requests during the rejection period. producers counts InitProducerId requests at
// any time.
type clientStats struct {
	rejected, metadata, producers int
	resumedAfter                  time.Duration // from the end of the rejections until the next Produce
}

// proxy sits between a client and a broker and rejects Produce requests for a period. It forwards one request per
// connection at a time, so that responses stay in order.
type proxy struct {
	net.Listener
	rejection

	duration time.Duration

	mu       sync.Mutex
	from, to time.Time // the rejection period
	counts   clientStats
}

func listen(r rejection, duration time.Duration) (*proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	return &proxy{Listener: l, rejection: r, duration: duration}, err
}

func (p *proxy) stats() clientStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts
}

func (p *proxy) serve(broker string) {
	for {
		conn, err := p.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			to, err := net.Dial("tcp", broker)
			if err != nil {
				return
			}
			defer to.Close()
			for p.handleRequest(conn, to) == nil {
				continue
			}
		}()
	}
}

// handleRequest forwards or rejects one request and writes the response.
func (p *proxy) handleRequest(client, broker net.Conn) error {
	request, err := readFrame(client)
	if err != nil {
		return err
	}
	response := []byte(nil)
	if p.recordRequest(int16(binary.BigEndian.Uint16(request[4:]))) {
		if response, err = p.encodeRejection(request[4:]); err != nil {
			return err
		}
	} else {
		if _, err := broker.Write(request); err != nil {
			return err
		}
		if response, err = readFrame(broker); err != nil {
			return err
		}
	}
	_, err = client.Write(response)
	return err
}

// recordRequest counts a request and reports whether to reject it.
func (p *proxy) recordRequest(key int16) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if key == int16(kmsg.Produce) && p.from.IsZero() { // start timing only once the client is up
		p.from = now.Add(quietPeriod)
		p.to = p.from.Add(p.duration)
	}
	rejecting := now.After(p.from) && now.Before(p.to)
	switch {
	case key == int16(kmsg.InitProducerID):
		p.counts.producers++
	case key == int16(kmsg.Metadata) && rejecting:
		p.counts.metadata++
	case key == int16(kmsg.Produce) && rejecting:
		p.counts.rejected++
		return true
	case key == int16(kmsg.Produce) && now.After(p.to) && p.counts.resumedAfter == 0:
		p.counts.resumedAfter = now.Sub(p.to)
	}
	return false
}

// encodeRejection returns the size-prefixed error response to a Produce request.
func (p *proxy) encodeRejection(request []byte) ([]byte, error) {
	r := kbin.Reader{Src: request}
	r.Int16()
	req := kmsg.NewPtrProduceRequest()
	req.Version = r.Int16()
	id := r.Int32()
	r.NullableString()
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := req.ReadFrom(r.Src); err != nil {
		return nil, err
	}
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	resp.ThrottleMillis = p.throttleMs
	for _, t := range req.Topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, part := range t.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.ErrorCode, rp.BaseOffset = part.Partition, p.code, -1
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	out := binary.BigEndian.AppendUint32(make([]byte, 4), uint32(id))
	if req.IsFlexible() {
		out = append(out, 0) // no tags
	}
	out = resp.AppendTo(out)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out, nil
}

// readFrame reads a size-prefixed message, including the prefix.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}
