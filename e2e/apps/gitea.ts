// Gitea with SQLite. A note is an issue in the database, its attachment in a file, and a commit in a repository.
import assert from 'node:assert/strict';
import { waitFor } from '#testing/scratch.ts';
import { account, type App } from './app.ts';
import { extract } from './browser.ts';

const repository = `/${account.user}/notes`;
export const api = `/api/v1/repos${repository}`;
export const basicAuth = ['--user', `${account.user}:${account.password}`];

interface Issue {
  number: number;
  title: string;
  assets: { uuid: string }[];
}

export const gitea: App = {
  name: 'gitea',
  update: { service: 'server', image: 'gitea/gitea:1.25.5' },
  page: [`${repository}/issues`],

  async setUp(browser) {
    // The user keeps what the installer suggests.
    const inputs = (await browser.open('/')).matchAll(/<input [^>]*name="(\w+)"[^>]* value="([^"]*)"/g);
    await browser.submit('/', {
      ...Object.fromEntries([...inputs].map(([, name, value]) => [name, value])),
      admin_name: account.user,
      admin_email: account.email,
      admin_passwd: account.password,
      admin_confirm_passwd: account.password,
    });
    await waitFor('Gitea to leave its installer', () => browser.open('/api/v1/version'));
    // Gitea fails to create a repository if the visitor opens it meanwhile.
    await browser.post('/api/v1/user/repos', { name: 'notes', auto_init: true, private: true }, ...basicAuth);
    await browser.post(api, { private: false }, '--request', 'PATCH', ...basicAuth);
  },

  async logIn(browser) {
    const csrf = extract(await browser.open('/user/login'), /name="_csrf" value="([^"]+)"/);
    const home = await browser.submit('/user/login', {
      _csrf: csrf,
      user_name: account.user,
      password: account.password,
    });
    assert.match(home, /\/user\/logout/);

    return {
      async write(note) {
        await browser.post(`${api}/contents/${note}.txt`, { content: btoa(note) }, ...basicAuth);
        const issue = JSON.parse(await browser.post(`${api}/issues`, { title: note }, ...basicAuth)) as Issue;
        const attachment = ['--form', `attachment=${note};filename=note.txt`];
        await browser.open(`${api}/issues/${issue.number}/assets`, ...attachment, ...basicAuth);
      },
      async readUpload(note) {
        assert.equal(await browser.open(`${repository}/raw/branch/main/${note}.txt`), note);
        for (let page = 1; ; page++) {
          const issues = JSON.parse(await browser.open(`${api}/issues?page=${page}`)) as Issue[];
          assert.notEqual(issues.length, 0, `no issue has the title ${note}`);
          const found = issues.find((issue) => issue.title === note);
          if (found) return browser.open(`/attachments/${found.assets[0]?.uuid}`);
        }
      },
      version: async () => extract(await browser.open('/api/v1/version'), /"version":"([^"]+)"/),
    };
  },
};
