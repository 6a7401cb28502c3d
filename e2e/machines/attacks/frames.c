// frames HEX...: sends Ethernet frames on eth0. Without arguments, prints "ready" and then every frame that eth0
// receives, unchanged.
// In C, because Node.js has no raw sockets.
#include <arpa/inet.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

int main(int count, char **words) {
  unsigned char frame[65536];
  struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = if_nametoindex("eth0")};
  struct packet_mreq all = {.mr_ifindex = link.sll_ifindex, .mr_type = PACKET_MR_PROMISC};
  int raw = socket(AF_PACKET, SOCK_RAW, link.sll_protocol);
  if (raw < 0 || bind(raw, (struct sockaddr *)&link, sizeof link) < 0) return perror("socket"), 1;
  for (int at = 1; at < count; at++) {
    int size = 0;
    while (sscanf(words[at] + 2 * size, "%2hhx", frame + size) == 1) size++;
    if (write(raw, frame, size) != size) return perror("write"), 1;
  }
  if (count > 1) return 0;
  if (setsockopt(raw, SOL_PACKET, PACKET_ADD_MEMBERSHIP, &all, sizeof all) < 0) return perror("promiscuous mode"), 1;
  write(1, "ready\n", 6);
  for (ssize_t size; (size = read(raw, frame, sizeof frame)) > 0;) write(1, frame, size);
}
