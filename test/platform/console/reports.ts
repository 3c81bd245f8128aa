/** The app that the console's tests deploy. */
import { defineApp, fn, schedule } from 'holdfast/app'

export const sendReport = fn('send-report', (_, team: string) => {
  console.log(`building the report for ${team}`)
  console.warn('2 orders have no invoice yet')
  console.log(`sent to <${team}@example.com>`)
})
export const annual = schedule('annual', { cron: '0 6 2 1 *', timeZone: 'Europe/Berlin', input: 'sales' }, sendReport)
export const busy = fn('busy', { timeout: '10m' }, () => new Promise(() => {}))

if (process.env.CRASH) process.exit(7)

export default defineApp({ maxHosts: 1, idleTimeout: '1s' })
