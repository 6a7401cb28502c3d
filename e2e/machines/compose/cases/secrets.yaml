# What a container sees of its secrets and variables.
x-probe: &probe
  image: localhost/probe:1

services:
  files:
    <<: *probe
    user: "1000"
    volumes: ["./keystore:/keystore:ro"]
    configs: [{ source: keystore, target: /etc/keystore }]
    secrets:
      - token
      - { source: keystore, target: /etc/app/keystore }
      - { source: private, target: renamed, uid: "5", mode: 0444 }
    environment:
      SEE: /keystore /etc/keystore /etc/app/keystore /run/secrets/token /run/secrets/renamed
  borrowing:
    <<: *probe
    volumes_from: [files]
    environment: { SEE: /keystore /run/secrets/token }
  variables:
    <<: *probe
    configs: [variable, text]
    secrets:
      - variable
      - { source: variable, target: own, uid: "1000", gid: "50", mode: 0440 }
    environment:
      SEE: /variable /text /run/secrets/variable /run/secrets/own
      PASSWORD: $PASSWORD
      ODD: "two\nlines, 'ü' = \"\\\" "

configs:
  keystore: { file: ./keystore }
  variable: { environment: PASSWORD }
  text: { content: "password=$PASSWORD" }
secrets:
  token: { file: ./token }
  private: { file: ./private }
  keystore: { file: ./keystore }
  variable: { environment: PASSWORD }
