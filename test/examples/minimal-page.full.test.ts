import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { beforeAll, describe, expect, it } from 'vitest'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'
import { doubleClick, expectToFit, Outage, SCREENS } from '../support/page-checks.js'
import { ProjectFolder } from '../support/project-folder.js'

describe.skipIf(CHROMIUM === undefined)('the page of the template minimal (needs Chromium)', () => {
  let page: Page
  let outage: Outage
  const readCount = async () => Number(await page.textContent('#count'))

  beforeAll(async () => {
    const project = new ProjectFolder()
    const args = ['dev', 'app.ts', '--nodes', '1', '--port', '0', '--data-dir', join(project.path, 'data')]
    const dev = new CliProcess(args, { cwd: join(root, 'examples/minimal') })
    const browser = await launchChromium()
    page = await browser.newPage()
    outage = await Outage.of(page)
    await page.goto((await dev.until(/serves HTTP at (\S+).*is active/s))[1]!)
    await page.locator('#count', { hasText: '0' }).waitFor()
    return async () => {
      await browser.close()
      await dev.stop('SIGINT')
      project.remove()
    }
  })

  it.each(SCREENS)('counts both clicks of a double click on a $screen', async ({ viewport }) => {
    await page.setViewportSize(viewport)
    const before = await readCount()
    await doubleClick(page.locator('#add'))
    await expect.poll(readCount).toBe(before + 2)
    await expectToFit(page, 'minimal')
  })

  it('says that the server is down, and counts a click once it is back', async () => {
    const before = await readCount()
    await outage.begin()
    await page.getByText('Connecting…').waitFor()
    await page.click('#add')
    outage.end()
    await expect.poll(readCount).toBe(before + 1)
  })
})
