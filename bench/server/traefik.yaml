http:
  routers:
    plain: { rule: Host(`web.example`), service: web }
    secure: { rule: Host(`web.internal`), service: web, tls: {} }
  services:
    web:
      loadBalancer:
        servers:
          - url: 'http://{{ env "APP" }}:80'
