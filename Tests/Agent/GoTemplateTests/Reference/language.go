package main

import (
	"errors"
	"fmt"
	"strings"
	"text/template"
)

// Service is a struct with fields and methods.
type Service struct {
	Name string
	Port int
	Tags []string
	Meta map[string]string
}

// Address is a method without arguments.
func (s *Service) Address() string { return fmt.Sprintf("%s:%d", s.Name, s.Port) }

// Join is a variadic method.
func (s *Service) Join(separator string, parts ...string) string {
	return s.Name + separator + strings.Join(parts, separator)
}

// Fail is a method that fails.
func (s *Service) Fail() (string, error) { return "", errors.New("it failed") }

func languageData() map[string]any {
	return map[string]any{
		"name": "web", "empty": "", "int": 42, "int64": int64(-7), "uint": uint(8),
		"uint64": uint64(1 << 63), "float": 2.5, "yes": true, "no": false, "nil": nil,
		"list":     []any{1, "two", 3.5, nil, true},
		"strings":  []string{"b", "a"},
		"ints":     []int{3, 1, 2},
		"none":     []string{},
		"map":      map[string]any{"b": 1, "a": "x", "n": nil, "m": map[string]any{"k": "deep"}},
		"texts":    map[string]string{"k": "v", "a-b": "dash"},
		"numbered": map[int]string{443: "https", 80: "http"},
		"service": &Service{
			"web", 80, []string{"v1", "v2"}, map[string]string{"zone": "a"}},
		"function": func(text string, count int) string { return strings.Repeat(text, count) },
		"html":     "<a href='x'>\"&\"</a>",
		"odd":      "\xff\x00é\u00a0\u2028\\",
	}
}

func languageFunctions() template.FuncMap {
	return template.FuncMap{
		"fail":   func() (string, error) { return "", errors.New("it failed") },
		"add":    func(a, b int) int { return a + b },
		"half":   func(a float64) float64 { return a / 2 },
		"flip":   func(a bool) bool { return !a },
		"upper":  strings.ToUpper,
		"join":   strings.Join,
		"count":  func(all ...any) int { return len(all) },
		"id":     func(a any) any { return a },
		"keys":   func(m map[string]any) int { return len(m) },
		"size":   func(a uint64) uint64 { return a },
		"stream": func() <-chan int64 {
			c := make(chan int64)
			go func() { c <- 5; c <- 6; close(c) }()
			return c
		},
	}
}
