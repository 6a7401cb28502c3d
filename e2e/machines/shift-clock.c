// A preloaded library that adds the seconds in /etc/clock-offset to the wall clock. It maps that file, so a change takes
// effect at once in all processes. It uses no C library, and so fits that of any system. Only for amd64.
#define OPEN 2
#define CLOSE 3
#define MMAP 9
#define CLOCK_GETTIME 228

struct pair {
  long seconds;
  long fraction;
};

static const volatile long *offset;

static long call(long number, long a, long b, long c, long d, long e) {
  register long r10 __asm__("r10") = d;
  register long r8 __asm__("r8") = e;
  register long r9 __asm__("r9") = 0;
  __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
  return number;
}

__attribute__((constructor)) static void map_offset(void) {
  const long read_only = 1, shared = 1;
  long file = call(OPEN, (long)"/etc/clock-offset", 0, 0, 0, 0);
  if (file < 0) return;
  long address = call(MMAP, 0, sizeof(long), read_only, shared, file);
  if (address > 0) offset = (const long *)address;
  call(CLOSE, file, 0, 0, 0, 0);
}

int clock_gettime(int clock, struct pair *now) {
  const int realtime = 0, realtime_coarse = 5;
  if (call(CLOCK_GETTIME, clock, (long)now, 0, 0, 0) != 0) return -1;
  if (offset && (clock == realtime || clock == realtime_coarse)) now->seconds += *offset;
  return 0;
}

int gettimeofday(struct pair *now, void *zone) {
  if (!now) return 0;
  clock_gettime(0, now);
  now->fraction /= 1000;
  return 0;
}

long time(long *result) {
  struct pair now;
  clock_gettime(0, &now);
  if (result) *result = now.seconds;
  return now.seconds;
}
