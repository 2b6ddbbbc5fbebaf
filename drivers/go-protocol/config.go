package protocol

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// A Config holds the configs of an open request that the driver has not taken yet.
type Config struct {
	request Request
	err     error
}

func NewConfig(r Request) *Config { return &Config{request: r} }

func (c *Config) Take(name string) string {
	defer delete(c.request.Config, name)
	return c.request.Config[name]
}

func (c *Config) Number(name string) int {
	number, err := strconv.Atoi(c.Take(name))
	if err != nil {
		c.err = fmt.Errorf("%s: %w", name, err)
	}
	return number
}

func (c *Config) Duration(name string) time.Duration {
	return time.Duration(c.Number(name)) * time.Millisecond
}

func Choose[T any](c *Config, name string, choices map[string]T) T {
	value := c.Take(name)
	choice, ok := choices[value]
	if !ok {
		c.err = fmt.Errorf("%s: unsupported value %q", name, value)
	}
	return choice
}

// Respond completes the open request. It reports the configs that were not taken as ignored.
func (c *Config) Respond(err error) {
	ignored := slices.Sorted(maps.Keys(c.request.Config))
	c.request.Respond(Object{"ignored": ignored}, errors.Join(c.err, err))
}
