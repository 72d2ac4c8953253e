// Package retry decides whether and when to call again.
package retry

import (
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const shortest, longest = 100 * time.Millisecond, 2 * time.Second

// IsFinal reports whether the error needs a fix. Any other status can come from a proxy or a failed broker.
func IsFinal(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.NotFound,
		codes.OutOfRange, codes.DataLoss, codes.FailedPrecondition:
		return true
	}
	return false
}

// Backoff doubles its delay while failures follow each other closely.
type Backoff struct {
	delay   time.Duration
	resumed time.Time
}

func (b *Backoff) Wait() {
	b.delay = min(2*b.delay, longest)
	if time.Since(b.resumed) > longest {
		b.delay = shortest
	}
	time.Sleep(b.delay/2 + rand.N(b.delay/2)) // Clients that failed together return at different times.
	b.resumed = time.Now()
}
