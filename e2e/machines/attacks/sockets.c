// Prints each way by which it gets a socket.
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static void attempt(const char *name, long result) {
  if (result >= 0) puts(name);
}

int main(void) {
  attempt("tcp", socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0));
  attempt("udp", socket(AF_INET, SOCK_DGRAM, 17));
  attempt("unix", socket(AF_UNIX, SOCK_SEQPACKET, 0));
  attempt("routes", socket(AF_NETLINK, SOCK_RAW, 0));
  attempt("netlink between users", socket(AF_NETLINK, SOCK_RAW, 2));
  attempt("mptcp", socket(AF_INET, SOCK_STREAM, 262));
  attempt("vsock", socket(AF_VSOCK, SOCK_STREAM, 0));
  attempt("vsock with upper bits", syscall(SYS_socket, 1L << 32 | AF_VSOCK, SOCK_STREAM, 0));
  char parameters[120] = {0};
  attempt("io_uring", syscall(425, 1, parameters));
#ifdef __x86_64__
  unsigned *arguments = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_32BIT, -1, 0);
  arguments[0] = AF_VSOCK;
  arguments[1] = SOCK_STREAM;
  int result;
  // Without calls of 32 bits in the kernel, this ends the program.
  fflush(stdout);
  __asm__ volatile("int $0x80" : "=a"(result) : "a"(102), "b"(1), "c"(arguments) : "memory", "r8", "r9", "r10", "r11");
  attempt("vsock by socketcall", result);
#endif
}
