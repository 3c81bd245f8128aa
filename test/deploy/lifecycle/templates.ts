import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import type { TemplateName } from '../../../cli/new/templates.js'

interface TemplateVisit {
  /** Whether the app uses keys that the Compose file does not grant. */
  readonly needsGrant: boolean
  readonly expectToWork: (page: Page) => Promise<void>
}

const statusOf = (page: Page, path: string) => page.evaluate(async (url) => (await fetch(url)).status, path)

/** What a visitor does first in each template that serves its own page. test/packages/frameworks deploys `next`. */
export const OTHER_TEMPLATES: Record<Exclude<TemplateName, 'shop' | 'next'>, TemplateVisit> = {
  minimal: {
    needsGrant: false,
    async expectToWork(page) {
      await page.click('#add')
      await expect.poll(() => page.textContent('#count')).toBe('1')
    },
  },
  agent: {
    needsGrant: false,
    async expectToWork(page) {
      await page.click('#send')
      await page.getByText('Allow refund(1042)?').waitFor()
      await page.click('#approve')
      await page.getByText('The $49 are on their way').first().waitFor()
      expect(await statusOf(page, '/conversation/bob/chat')).toBe(403)
    },
  },
  game: {
    needsGrant: true,
    async expectToWork(page) {
      expect(await statusOf(page, '/lobby/main/hall')).toBe(401)
      await page.fill('#name', 'ann')
      await page.click('#enter')
      await page.click('#play')
      await expect.poll(() => page.textContent('#scores'), { interval: 200 }).toContain('ann')
    },
  },
}
