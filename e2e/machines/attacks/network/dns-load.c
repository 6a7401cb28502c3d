// Sends DNS queries to the server of a cluster. Each query has its own socket, as with the C library.
//   dns-load flood NAME...      never ends: over UDP, with short and long messages, and over TCP
//   dns-load ask SECONDS NAME...  asks for each name 25 times over UDP and over TCP, and repeats no query.
//                               Prints `sent`, then each query whose first answer within SECONDS was not its own with
//     an address, and their number
//   dns-load ask-on-host SECONDS NAME...  the same, but skips late answers to a flood, like the C library: processes
//     reuse each other's ports
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { times = 25, most_names = 4 };
static unsigned char message[4096];

/** Writes a query after two bytes for its length, and returns the length. */
static int query(const char *name) {
  int at = 14;
  memset(message, 0, sizeof message);
  message[4] = message[7] = 1;
  while (*name) {
    int length = strcspn(name, ".");
    message[at] = length;
    memcpy(message + at + 1, name, length);
    at += length + 1;
    name += length + (name[length] == '.');
  }
  message[at + 2] = message[at + 4] = 1;
  return message[1] = at + 3;
}

static int dial(int type) {
  struct sockaddr_in server = {AF_INET, htons(53), {inet_addr("10.211.0.1")}};
  int fd = socket(AF_INET, type, 0);
  connect(fd, (struct sockaddr *)&server, sizeof server);
  return fd;
}

static void flood(int count, char **names) {
  int held[256] = {0};
  for (unsigned turn = 0;; turn++) {
    int length = query(names[turn % count]), fd = dial(SOCK_DGRAM), *slot = &held[turn / 16 % 256];
    send(fd, message + 2, turn % 3 ? length : 4000, 0);
    close(fd);
    if (turn % 16) continue;
    if (*slot) {
      send(*slot, message, query(names[turn / 16 % count]) + 2, MSG_NOSIGNAL);
      close(*slot);
    }
    *slot = dial(SOCK_STREAM | SOCK_NONBLOCK);
    // Leaves processor time to the others.
    usleep(500);
  }
}

static void ask(int is_on_host, int seconds, int count, char **names) {
  int fds[most_names * times * 2], all = count * times * 2, lost = 0;
  for (int at = 0; at < all; at++) {
    int is_tcp = at % 2, length = query(names[at / 2 % count]);
    // The queries of a flood have the id 0.
    message[3] = at + 1;
    fds[at] = dial(is_tcp ? SOCK_STREAM : SOCK_DGRAM);
    send(fds[at], message + (is_tcp ? 0 : 2), length + (is_tcp ? 2 : 0), MSG_NOSIGNAL);
  }
  puts("sent");
  fflush(stdout);
  time_t end = time(NULL) + seconds;
  for (int at = 0; at < all; at++) {
    struct pollfd one = {fds[at], POLLIN};
    int start = at % 2 * 2, length;
    do {
      int left = end - time(NULL);
      length = poll(&one, 1, left > 0 ? left * 1000 : 0) == 1 ? recv(fds[at], message, sizeof message, 0) : 0;
    } while (is_on_host && !start && length >= 12 && !message[1]);
    int is_own = message[start + 1] == at + 1, has_address = message[start + 7] > 0;
    if (length >= start + 12 && is_own && has_address) continue;
    lost++;
    printf("%s over %s: %s%s\n", names[at / 2 % count], start ? "TCP" : "UDP", length <= 0 ? "no response" : has_address ? "address" : "no address",
           length > 0 && !is_own ? ", for another query" : "");
  }
  printf("lost %d of %d\n", lost, all);
}

int main(int count, char **arguments) {
  if (count > 2 && !strcmp(arguments[1], "flood")) flood(count - 2, arguments + 2);
  if (count < 4 || count > 3 + most_names) return 2;
  ask(!strcmp(arguments[1], "ask-on-host"), atoi(arguments[2]), count - 3, arguments + 3);
}
