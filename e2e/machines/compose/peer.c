// Shows both ends of a call, which busybox cannot do for UDP.
// peer PORT: listens, goes to the background, and answers each connection and datagram with the caller's address. A
// connection then gets its own data back. At port 53, a datagram is a DNS query, and every name has the address
// 192.0.2.53.
// peer tcp|udp HOST PORT: prints the answer, the error, or "timeout".
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char text[65536];

static void time_out(int signal) {
  write(1, "timeout\n", 8);
  _exit(0);
}

static int call(int type, char *host, char *port) {
  struct addrinfo *found, wanted = {.ai_family = AF_INET, .ai_socktype = type};
  signal(SIGALRM, time_out);
  alarm(5);
  if (getaddrinfo(host, port, &wanted, &found)) return puts("unknown name") < 0;
  int socket_ = socket(AF_INET, type, 0);
  int failed = connect(socket_, found->ai_addr, found->ai_addrlen) || (type == SOCK_DGRAM && write(socket_, "?", 1) < 0);
  return puts(failed || read(socket_, text, 64) < 0 ? strerror(errno) : strtok(text, "\n") ?: "closed") < 0;
}

/** Replaces the query in `text` by its answer, and returns the size. */
static int resolve(void) {
  int end = 12 + strlen(text + 12) + 5, is_ipv4 = text[end - 3] == 1;
  memcpy(text + 2, (char[]){0x81, 0x80, 0, 1, 0, is_ipv4, 0, 0, 0, 0}, 10);
  memcpy(text + end, (char[]){0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 192, 0, 2, 53}, 16);
  return end + 16 * is_ipv4;
}

int main(int count, char **words) {
  if (count == 4) return call(strcmp(words[1], "udp") ? SOCK_STREAM : SOCK_DGRAM, words[2], words[3]);
  int port = atoi(words[1]), tcp = socket(AF_INET, SOCK_STREAM, 0), udp = socket(AF_INET, SOCK_DGRAM, 0);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  struct sockaddr *peer = (struct sockaddr *)&address;
  socklen_t size = sizeof address;
  if (bind(tcp, peer, size) || listen(tcp, 64) || bind(udp, peer, size) || daemon(0, 0)) return perror("listen"), 1;
  signal(SIGCHLD, SIG_IGN);
  if (fork() == 0)
    for (;;)
      if (recvfrom(udp, text, 512, 0, peer, &size) >= 0)
        sendto(udp, text, port == 53 ? resolve() : sprintf(text, "%s\n", inet_ntoa(address.sin_addr)), 0, peer, size);
  for (;;) {
    int connection = accept(tcp, peer, &size), length;
    if (connection >= 0 && fork() == 0) {
      dprintf(connection, "%s\n", inet_ntoa(address.sin_addr));
      while ((length = read(connection, text, sizeof text)) > 0) write(connection, text, length);
      return 0;
    }
    close(connection);
  }
}
