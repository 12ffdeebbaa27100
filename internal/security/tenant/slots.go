package tenant

// Slots counts the entries, or bytes, that each principal has in a table such as a session cache. One principal may
// fill the table, but must then give up entries to others. The caller synchronizes access. The zero value is empty.
type Slots struct {
	held  map[*Account]int
	total int
}

// Add adds n entries, which may be negative, to an account.
func (s *Slots) Add(a *Account, n int) {
	if s.held == nil {
		s.held = make(map[*Account]int)
	}
	s.held[a] += n
	s.total += n
	if s.held[a] == 0 {
		delete(s.held, a)
	}
}

// TryAdd is like Add for a table of the given capacity whose entries cannot be taken away. It adds nothing and returns false
// if the account would grow beyond three quarters of what the others leave. Trusted principals count as one.
func (s *Slots) TryAdd(a *Account, n, capacity int) bool {
	others := s.total - s.held[a]
	if n > 0 && s.held[a]+n > (capacity-others)/4*3 {
		return false
	}
	s.Add(a, n)
	return true
}

// Held returns the number of entries of an account.
func (s *Slots) Held(a *Account) int { return s.held[a] }

// Donor returns the tenant that must give up an entry of the full table to a, or nil if there is none. It is the one
// with the most entries, if it would still have as many as a. Trusted principals never give up entries.
func (s *Slots) Donor(a *Account) *Account {
	var donor *Account
	most := s.held[a] + 1
	for other, n := range s.held {
		if other != nil && (n > most || n == most && donor != nil && other.principal < donor.principal) {
			donor = other
			most = n
		}
	}
	return donor
}
