// Prints each system call that the seccomp profile allows. None of them runs: a second filter hands each to a thread,
// which answers 0.
// An error of the profile takes precedence over that.
#include <pthread.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

// As the sixth argument, it lets a call pass the second filter.
#define OWN 0x5eed

static _Atomic long listener;

static void *answer(void *unused) {
  while (!listener) usleep(1000);
  for (;;) {
    long question[10] = {0};
    if (syscall(SYS_ioctl, listener, 0xc0502100, question) == 0) syscall(SYS_ioctl, listener, 0xc0182101, (long[3]){question[0]});
  }
}

static void report(const char *kind, long number, long result) {
  char line[64];
  if (result == 0) syscall(SYS_write, 1, line, sprintf(line, "%s %ld\n", kind, number), 0, 0, OWN);
}

int main(void) {
  struct { unsigned short code; unsigned char yes, no; unsigned value; } steps[] = {
    {0x20, 0, 0, 56}, {0x15, 0, 1, OWN}, {0x06, 0, 0, 0x7fff0000}, {0x06, 0, 0, 0x7fc00000},
  };
  struct { unsigned short length; void *steps; } filter = {4, steps};
  pthread_t thread;
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || pthread_create(&thread, 0, answer, 0)) return 1;
  if ((listener = syscall(SYS_seccomp, 1, 8, &filter)) < 0) return 1;
  for (long number = 0; number < 500; number++) {
#ifdef __x86_64__
    int result;
    __asm__ volatile("int $0x80" : "=a"(result) : "a"(number), "b"(1) : "memory", "r8", "r9", "r10", "r11");
    report("i386", number, result);
    // No filter sees these two, which only probes of the kernel may call.
    if (number == 335 || number == 336) continue;
#endif
    report("call", number, syscall(number, 1L, 0, 0, 0, 0, 0));
  }
  for (int bit = 0; bit < 32; bit++) {
    report("clone", bit, syscall(SYS_clone, 1L << bit, 0, 0, 0, 0, 0));
    report("personality", bit, syscall(SYS_personality, 1L << bit, 0, 0, 0, 0, 0));
  }
  syscall(SYS_exit_group, 0, 0, 0, 0, 0, OWN);
}
