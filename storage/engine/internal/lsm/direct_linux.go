package lsm

import "syscall"

const directIO = syscall.O_DIRECT
