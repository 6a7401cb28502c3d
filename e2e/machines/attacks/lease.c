// lease FILE...: prints each file on which it gets a write lease. That would block all who open the file.
// In C, because Node.js has no fcntl.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>

int main(int count, char **words) {
  for (int at = 1; at < count; at++)
    if (fcntl(open(words[at], O_RDONLY), F_SETLEASE, F_WRLCK) == 0) puts(words[at]);
}
