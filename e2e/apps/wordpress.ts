// WordPress with MariaDB. A note is a post in the database, and an upload in the volume of WordPress.
// WordPress itself is in that volume too, so the update changes the version of PHP.
import { account, type App } from './app.ts';
import { extract } from './browser.ts';

const api = '/?rest_route=/wp/v2';

export const wordpress: App = {
  name: 'wordpress',
  isServedAfterWait: true,
  passwordVariable: 'WORDPRESS_DB_PASSWORD',
  update: { service: 'web', image: 'wordpress:6' },
  page: ['/'],

  async setUp(browser) {
    await browser.submit('/wp-admin/install.php?step=2', {
      weblog_title: 'My blog',
      user_name: account.user,
      admin_email: account.email,
      admin_password: account.password,
      admin_password2: account.password,
    });
  },

  async logIn(browser) {
    // The page after the login has the token for the API.
    const nonce = await browser.submit('/wp-login.php', {
      log: account.user,
      pwd: account.password,
      redirect_to: `${browser.origin}/wp-admin/admin-ajax.php?action=rest-nonce`,
    });
    const token = ['--header', `X-WP-Nonce: ${extract(nonce, /^(\w+)$/)}`];

    return {
      async write(note) {
        const file = ['--header', `Content-Disposition: attachment; filename=${note}.txt`, '--data-raw', note];
        await browser.open(`${api}/media`, ...token, '--header', 'Content-Type: text/plain', ...file);
        await browser.post(`${api}/posts`, { title: note, status: 'publish' }, ...token);
      },
      async readUpload(note) {
        const media = await browser.open(`${api}/media&search=${note}`, ...token);
        return browser.open(extract(media.replaceAll('\\/', '/'), /"source_url":"https:\/\/[^/]+([^"]+)"/));
      },
      version: async () => extract(await browser.open('/', '--head'), /^x-powered-by: (PHP\S+)/im),
    };
  },
};
