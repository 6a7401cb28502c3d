// udp-echo PORT: answers each datagram with the port. udp-echo PORT ADDRESS: sends one, and prints the answer. busybox
// can do neither.
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>

int main(int count, char **arguments) {
  int socket_ = socket(AF_INET, SOCK_DGRAM, 0);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(arguments[1]))};
  struct sockaddr *peer = (struct sockaddr *)&address;
  socklen_t size = sizeof address;
  char text[64] = "";
  if (count > 2) {
    struct timeval patience = {.tv_sec = 3};
    setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (!inet_aton(arguments[2], &address.sin_addr) || connect(socket_, peer, size) || send(socket_, "?", 1, 0) < 0) return 1;
    return recv(socket_, text, sizeof text - 1, 0) < 0 || puts(text) < 0;
  }
  if (bind(socket_, peer, size)) return 1;
  while (recvfrom(socket_, text, sizeof text, 0, peer, &size) >= 0) sendto(socket_, text, sprintf(text, "udp %s", arguments[1]), 0, peer, size);
  return 1;
}
