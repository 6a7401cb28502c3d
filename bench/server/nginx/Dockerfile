FROM localhost/busybox:1
COPY . /
RUN mkdir -p /var/lib/nginx /var/log/nginx /run \
  && echo nobody:x:65534:65534::/:/bin/false >/etc/passwd && echo nogroup:x:65534: >/etc/group
CMD ["nginx", "-c", "/nginx.conf"]
