// Runs the actions of the dashboard in a browser, by the names that a user sees.
import type { Page } from 'playwright-core';
import { checkAccessible } from './browser.ts';
import { waitFor } from './scratch.ts';

/** Opens the dialog of the first button with this name, fills in its fields by their labels, and checks it with axe. */
export async function fillIn(page: Page, action: string, fields: Record<string, string>): Promise<void> {
  await page.getByRole('button', { name: action, exact: true }).first().click();
  for (const [label, value] of Object.entries(fields)) {
    const field = page.getByRole('dialog').getByLabel(label, { exact: true });
    await field.waitFor();
    await ((await field.and(page.locator('select')).count()) > 0
      ? field.selectOption({ label: value })
      : field.fill(value));
  }
  await checkAccessible(page);
}

/**
 * Confirms the open dialog, and waits until it has closed. With `result`, waits for that text, closes the dialog, and
 * returns the text.
 */
export async function submit(page: Page, action: string, result?: string | RegExp): Promise<string> {
  const dialog = page.getByRole('dialog');
  const button = dialog.getByRole('button', { name: action, exact: true });
  // Each repeat of the dry run disables the button. One that begins between Playwright's check and its click would
  // discard that click.
  await waitFor(`the button ${action}`, async () => {
    await button.click({ trial: true });
    return button.evaluate((element: { disabled: boolean; click(): void }) => {
      if (element.disabled) return false;
      element.click();
      return true;
    });
  });
  const text = result === undefined ? '' : await dialog.getByText(result).innerText();
  if (result !== undefined) await dialog.getByRole('button', { name: 'Close' }).click();
  await dialog.waitFor({ state: 'detached' }).catch(async (cause: unknown) => {
    throw new Error(`the dialog has not closed:\n${await dialog.innerText()}`, { cause });
  });
  return text;
}

/** Runs an action as `fillIn` and `submit` do. */
export async function act(
  page: Page,
  action: string,
  fields: Record<string, string> = {},
  result?: string | RegExp,
): Promise<string> {
  await fillIn(page, action, fields);
  return submit(page, action, result);
}
