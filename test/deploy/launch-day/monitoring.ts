// Sets up the console and Prometheus on the operator's machine, with the commands of docs/guides/monitoring.md.
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { freeAddress } from '../../server/support.js'
import { guide } from '../lifecycle/guides.js'
import { WORK_FOLDER } from '../machines/image.js'
import type { Site } from '../machines/site.js'
import { startPrometheus } from '../prometheus.js'

/** Returns the text of a page of the console. The site's logs get that text, and a screenshot called `name`. */
export type ReadConsole = (path: string, name: string) => Promise<string>

/** Returns one label of each alert that has fired so far and has the given labels. */
export type ReadAlerts = (matchers: string, label: string) => Promise<string[]>

export async function openConsole({ operator, rack }: Site, browser: Browser): Promise<ReadConsole> {
  const commands = guide('monitoring', 'The console')
  const address = await freeAddress()
  await operator.run(commands.command('user grant'))
  const { password } = JSON.parse(await operator.run(`${commands.command('--password')} --json`))
  await operator.run(`
    systemd-cat holdfast console --listen ${address} &> /dev/null &
    curl -sS --retry 60 --retry-delay 1 --retry-connrefused --output /dev/null ${address}`)
  await operator.forward(address)
  const page = await browser.newPage()
  await page.goto(`http://${address}/login`)
  await page.getByLabel('User').fill('ann')
  await page.getByLabel('Password').fill(password)
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name: 'Log in' }).click()])
  return async (path, name) => {
    await page.goto(`http://${address}${path}`)
    const text = await page.locator('main').innerText()
    appendFileSync(join(rack.logs, 'console.log'), `\n${new Date().toISOString()} ${path} (${name})\n${text}\n`)
    await page.screenshot({ path: join(rack.logs, `${name}.png`) })
    // An open page keeps drawing its charts, on the cores that the machines need.
    await page.goto('about:blank')
    return text
  }
}

/** Starts Prometheus, which ends with the site. */
export async function watchAlerts({ operator, rack }: Site): Promise<ReadAlerts> {
  const section = guide('monitoring', 'Collecting metrics')
  await operator.run(section.block('cert create'))
  await rack.terminal.run(`cp -r ${operator.disk}${WORK_FOLDER}/certs/user-prometheus ${rack.folder}`)
  const targetsOf = (job: string) => new RegExp(`^\\| \`${job}\` .*`, 'm').exec(section.text)![0].match(/[\d.]+:\d+/g)!
  const targets = { holdfast: targetsOf('holdfast'), 'app-runners': targetsOf('app-runners') }
  const prefix = [...rack.login, 'ip', 'netns', 'exec', operator.name]
  // The interval is also the timeout of a scrape, and ten seconds is Prometheus's default for that.
  const prometheus = await startPrometheus(rack.folder, targets, { prefix, intervalMs: 10_000 })
  await operator.forward(prometheus.address)
  return (matchers, label) =>
    prometheus.query(`count by (${label}) (last_over_time(ALERTS{alertstate="firing",${matchers}}[1h]))`, label)
}
