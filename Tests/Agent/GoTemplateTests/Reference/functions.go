package main

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"text/template"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/Masterminds/sprig"
	"gopkg.in/yaml.v2"
)

func text(v []byte, err error) (string, error) { return strings.TrimSpace(string(v)), err }

func parse(unmarshal func([]byte, any) error) func(string) (any, error) {
	return func(s string) (v any, err error) {
		err = unmarshal([]byte(s), &v)
		return
	}
}

// The consul-template functions that come from Go's standard library, go-yaml, TOML and sprig.
func toolFunctions() template.FuncMap {
	now := time.Date(2006, 1, 2, 15, 4, 5, 123400000, time.UTC)
	all := template.FuncMap{
		"parseJSON": parse(json.Unmarshal), "parseYAML": parse(yaml.Unmarshal),
		"toJSON": func(v any) (string, error) { return text(json.Marshal(v)) },
		"toJSONPretty": func(v any) (string, error) {
			return text(json.MarshalIndent(v, "", "  "))
		},
		"toYAML": func(v any) (string, error) { return text(yaml.Marshal(v)) },
		"toTOML": func(v any) (string, error) {
			var out bytes.Buffer
			err := toml.NewEncoder(&out).Encode(v)
			return text(out.Bytes(), err)
		},
		"regexMatch": func(e, s string) (bool, error) { return regexp.MatchString(e, s) },
		"regexReplaceAll": func(e, by, s string) (string, error) {
			r, err := regexp.Compile(e)
			if err != nil {
				return "", err
			}
			return r.ReplaceAllString(s, by), nil
		},
		"timestamp":  func(layout string) string { return now.Format(layout) },
		"replaceAll": func(old, by, s string) string { return strings.ReplaceAll(s, old, by) },
		"trim":       func(set, s string) string { return strings.Trim(s, set) },
		"trimSpace":  strings.TrimSpace,
		"toLower":    strings.ToLower,
		"toUpper":    strings.ToUpper,
		"split": func(by, s string) []string {
			if s = strings.TrimSpace(s); s == "" {
				return nil
			}
			return strings.Split(s, by)
		},
	}
	for name, function := range sprig.TxtFuncMap() {
		all["sprig_"+name] = function
	}
	return all
}
