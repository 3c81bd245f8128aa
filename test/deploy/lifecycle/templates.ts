import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import type { TemplateName } from '../../../cli/new/templates.js'
import { Section } from './guides.js'
import type { Terminal } from './terminal.js'

interface TemplateVisit {
  readonly expectToWork: (page: Page, operator: Terminal) => Promise<void>
}

const statusOf = (page: Page, path: string) => page.evaluate(async (url) => (await fetch(url)).status, path)
const jsonAt = (page: Page, path: string) =>
  page.evaluate(async (url) => (await fetch(url)).json() as Promise<Record<string, string>>, path)

/** What a visitor does first in each template that serves its own page. test/packages deploys `auction` and `chat`. */
export const OTHER_TEMPLATES: Record<Exclude<TemplateName, 'shop' | 'auction' | 'chat'>, TemplateVisit> = {
  minimal: {
    async expectToWork(page) {
      await page.click('#add')
      await expect.poll(() => page.textContent('#count')).toBe('1')
    },
  },
  agent: {
    async expectToWork(page, operator) {
      await page.click('#send')
      await page.getByText('must approve refund(1042)').waitFor()
      const user = await page.textContent('#status')
      const { runId: RUN } = await jsonAt(page, `/conversation/${encodeURIComponent(user!)}/chat`)
      const steps = (CALL: string) => new Section('examples/agent/README.md', 'Things to try', { RUN: RUN!, CALL })
      const { id } = JSON.parse(await operator.run(`${steps('').command('workflow query')} --json`))
      const approve = async (path: string) => (await fetch(path, { method: 'POST', body: 'true' })).status
      const path = `/-/runs/turn/${encodeURIComponent(RUN!)}/signals/approve?question=${id}&user=sam@staff`
      expect(await page.evaluate(approve, path)).toBe(403)
      await operator.run(steps(id).command('workflow signal'))
      await page.getByText('The $49 are on their way').first().waitFor()
      expect(await statusOf(page, '/conversation/bob/chat')).toBe(403)
    },
  },
  arena: {
    async expectToWork(page) {
      expect(await statusOf(page, '/lobby/main/hall')).toBe(401)
      await page.fill('#name', 'ann')
      await page.click('#enter')
      await page.click('#play')
      await expect.poll(() => page.textContent('#scores'), { interval: 200 }).toContain('ann')
    },
  },
  webhooks: {
    async expectToWork(page) {
      // Nobody has been given a key.
      await page.fill('#key', 'a guess')
      await page.getByText('Sign in').click()
      await page.getByText('That API key is not valid.').waitFor()
      expect(await statusOf(page, '/account/acme/endpoints')).toBe(403)
    },
  },
}
