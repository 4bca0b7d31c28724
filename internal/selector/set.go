package selector

// A set holds the strings of IN.
type set struct {
	list []string
	many map[string]struct{}
}

func newSet(list []string) *set {
	const few = 4
	if len(list) <= few {
		return &set{list: list}
	}
	m := make(map[string]struct{}, len(list))
	for _, s := range list {
		m[s] = struct{}{}
	}
	return &set{list: list, many: m}
}

func (s *set) has(text string) bool {
	if s.many != nil {
		_, ok := s.many[text]
		return ok
	}
	for _, x := range s.list {
		if text == x {
			return true
		}
	}
	return false
}
