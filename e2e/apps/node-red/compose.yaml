services:
  node-red:
    image: nodered/node-red:4.1.18
    restart: unless-stopped
    expose: [1880]
    environment:
      - TZ=Europe/Amsterdam
    volumes:
      - data:/data
      - ./settings.js:/data/settings.js:ro
    x-photoncloud:
      routes:
        - host: flows.example.org
volumes:
  data:
