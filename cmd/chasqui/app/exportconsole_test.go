//go:build !wasip1

package app

var Answering = answering
