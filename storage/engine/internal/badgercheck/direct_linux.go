package badgercheck

import "syscall"

const directIO = syscall.O_DIRECT
