// Miniflux with PostgreSQL. A note is a category of feeds. The update migrates the database.
import { account, type App } from './app.ts';
import { extract } from './browser.ts';

export const basicAuth = ['--user', `${account.user}:${account.password}`];
const csrfField = /name="csrf" value="([^"]+)"/;

export const miniflux: App = {
  name: 'miniflux',
  update: { service: 'web', image: 'miniflux/miniflux:latest' },
  page: ['/v1/categories', ...basicAuth],

  async logIn(browser) {
    const csrf = extract(await browser.open('/'), csrfField);
    extract(await browser.submit('/login', { csrf, username: account.user, password: account.password }), /(\/logout)/);

    return {
      async write(note) {
        const form = await browser.open('/category/create');
        await browser.submit('/category/save', { csrf: extract(form, csrfField), title: note });
      },
      version: async () => extract(await browser.open('/v1/version', ...basicAuth), /"version":"([^"]+)"/),
    };
  },
};
