import { join } from 'node:path'
import type { BrowserContext, Locator, Page } from 'playwright-core'

export const PATIENCE = { timeout: 60_000, interval: 100 }

/** Reports every text that the page shows as a paragraph of an answer. */
const WATCH_ANSWERS = `new MutationObserver(() => {
  for (const each of document.querySelectorAll('article.assistant p')) onAnswerText(each.textContent)
}).observe(document, { subtree: true, childList: true, characterData: true })`

/** The page of the template chat, as its user sees it. */
export class Tab {
  /** What any tab has ever shown. */
  static readonly shownTexts = new Set<string>()
  static readonly errors: Error[] = []
  readonly page: Page
  readonly field: Locator
  /** The last answer. */
  readonly answer: Locator

  private constructor(page: Page) {
    this.page = page
    this.field = page.getByLabel('Question')
    this.answer = page.locator('article.assistant:last-of-type')
  }

  /** `prepare` runs before the page is loaded. */
  static async open(context: BrowserContext, url: string, prepare?: (page: Page) => Promise<unknown>): Promise<Tab> {
    const page = await context.newPage()
    page.setDefaultTimeout(PATIENCE.timeout)
    page.on('pageerror', (error) => Tab.errors.push(error))
    await page.exposeFunction('onAnswerText', (text: string) => void Tab.shownTexts.add(text))
    await page.addInitScript(WATCH_ANSWERS)
    await prepare?.(page)
    await page.goto(url)
    return new Tab(page)
  }

  click(name: string): Promise<void> {
    return this.page.getByRole('button', { name, exact: true }).click()
  }

  async openNewChat(): Promise<void> {
    await this.click('New chat')
    await this.sees('How can I help?')
  }

  async submit(question: string): Promise<void> {
    await this.field.fill(question)
    await this.click('Send')
  }

  /** Submits a question, and waits until the conversation shows it. */
  async ask(question: string): Promise<void> {
    await this.submit(question)
    await this.page.locator('article.user', { hasText: question }).waitFor()
  }

  sees(text: string): Promise<void> {
    return this.page.getByText(text).last().waitFor()
  }

  /** Waits until the last answer is stored. */
  async finalAnswer(): Promise<{ status: string | null; texts: string[] }> {
    await this.page.locator('main[aria-busy=false] article.assistant:last-of-type').waitFor()
    const status = await this.answer.getAttribute('data-status')
    return { status, texts: await this.answer.locator('p').allTextContents() }
  }

  async screenshot(name: string): Promise<void> {
    const folder = process.env.HOLDFAST_SCREENSHOTS
    if (folder !== undefined) await this.page.screenshot({ path: join(folder, `${name}.png`) })
  }
}
