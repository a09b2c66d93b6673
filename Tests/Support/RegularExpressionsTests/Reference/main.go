// Matches the inputs of the case files with Go's regexp, and records the results in the same files.
// The tests compare RegularExpression with those results, and do not need Go.
//
//	go run Reference/main.go Cases/*.json
package main

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
)

// Case is a pattern and an input, with the offsets of all matches and their groups.
type Case struct {
	Pattern string  `json:"pattern"`
	Text    string  `json:"text"`
	Matches [][]int `json:"matches"`
	Error   string  `json:"error,omitempty"`
}

func main() {
	for _, path := range os.Args[1:] {
		content, err := os.ReadFile(path)
		if err != nil {
			panic(err)
		}
		var cases []Case
		if err := json.Unmarshal(content, &cases); err != nil {
			panic(err)
		}
		var out bytes.Buffer
		out.WriteString("[\n")
		for i, c := range cases {
			c.Matches, c.Error = [][]int{}, ""
			if e, err := regexp.Compile(c.Pattern); err != nil {
				c.Error = err.Error()
			} else if found := e.FindAllStringSubmatchIndex(c.Text, -1); found != nil {
				c.Matches = found
			}
			if i > 0 {
				out.WriteString(",\n")
			}
			var line bytes.Buffer
			encoder := json.NewEncoder(&line)
			encoder.SetEscapeHTML(false)
			if err := encoder.Encode(c); err != nil {
				panic(err)
			}
			out.Write(bytes.TrimSpace(line.Bytes()))
		}
		out.WriteString("\n]\n")
		if err := os.WriteFile(path, out.Bytes(), 0o644); err != nil {
			panic(err)
		}
	}
}
