services:
  web:
    image: wordpress:6.1
    restart: always
    expose: [80]
    depends_on: [db]
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: blog
      WORDPRESS_DB_USER: blog
      WORDPRESS_DB_PASSWORD: secret
    volumes:
      - html:/var/www/html
    x-photoncloud:
      routes:
        - host: blog.example.org
  db:
    image: mariadb:11
    restart: always
    environment:
      MARIADB_DATABASE: blog
      MARIADB_USER: blog
      MARIADB_PASSWORD: secret
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
    volumes:
      - db:/var/lib/mysql
volumes:
  html:
  db:
