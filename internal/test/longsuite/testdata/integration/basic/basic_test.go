package basic

import (
	"testing"

	"kvnet/integration/sample"
)

func TestA(t *testing.T) { sample.Run(t) }
func TestB(t *testing.T) { sample.Run(t) }
func TestC(t *testing.T) { sample.Run(t) }
