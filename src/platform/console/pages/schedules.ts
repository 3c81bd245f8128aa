import { hash } from 'node:crypto'
import { keys } from '../../../app/model/entity/rows.js'
import { SCHEDULER } from '../../../app/model/schedule/scheduler.js'
import type { ScheduledRun, ScheduleStatus } from '../../../app/model/schedule/types.js'
import { readSchedules } from '../../../app/runtime/storage/inspect/schedules.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { jsonOf } from '../commit-text.js'
import { action } from '../form-controls.js'
import { type Content, type Html, html } from '../html.js'
import { badge, count, dim, lines, link, PATHS, type Page, section, table, time, urlOf } from '../layout.js'
import type { ConsoleRequest } from '../request.js'

/** Lists the schedules of all apps, whether they are deployed or have self-managed hosts. */
export async function schedulesPage(request: ConsoleRequest): Promise<Page> {
  const apps = await request.readableApps((app) => keys.shardRecord({ app, type: SCHEDULER.type, number: 0 }))
  const ofApp = async (app: string) => {
    const schedules = await readSchedules(request.db, app)
    return schedules.length === 0 ? [] : [section(app, schedulesTable(request, app, schedules))]
  }
  const sections = (await Promise.all(apps.map(ofApp))).flat()
  return { title: 'Schedules', body: sections.length > 0 ? sections : table([], [], 'No app has a schedule.') }
}

export function schedulesTable(request: ConsoleRequest, app: string, schedules: readonly ScheduleStatus[]): Html {
  const rows = schedules.map((schedule) => {
    const { name, workflow, nextAt, lastRun, lastSkip, running } = schedule
    const button = (operation: string, label: string) =>
      action(urlOf('/schedules', { app, name, action: operation, shown: fingerprintOf(schedule) }), label)
    return [
      lines([name, link(PATHS.runs, { app, type: workflow }, workflow)]),
      lines([
        html`<code>${schedule.cron}</code> ${schedule.timeZone}`,
        dim(`overlap ${schedule.overlap}, catch-up ${schedule.catchUp}`),
      ]),
      nextAt === null ? badge('paused') : time(nextAt),
      lines([
        ...running.slice(-1).map((run) => runLink(app, run, badge('running'))),
        lastRun && runLink(app, lastRun, badge(lastRun.status)),
        lastRun?.error,
      ]),
      lines([
        `${count(schedule.started)} started, ${count(schedule.failed)} failed, ${count(schedule.skipped)} skipped`,
        lastSkip && dim(`Last skip: ${lastSkip.reason}`),
      ]),
      request.may('repair', { app, type: SCHEDULER.type }) &&
        html`<div class="actions">${schedule.isPaused ? button('resume', 'Resume') : button('pause', 'Pause')}${button('trigger', 'Run now')}</div>`,
    ]
  })
  return table(['Schedule', 'When', 'Next run', 'Latest runs', 'Totals', ''], rows)
}

export async function operateSchedule(request: ConsoleRequest): Promise<Content> {
  const [name, operation] = [request.text('name'), request.text('action')]
  const current = (await readSchedules(request.db, request.text('app'))).find((each) => each.name === name)
  request.expectShown(`the schedule ${name}`, current && fingerprintOf(current))
  return request.withApp(async (app) => {
    const schedule = app.schedule(name)
    if (operation === 'pause') return schedule.pause().then(() => `Paused ${name}.`)
    if (operation === 'resume') return schedule.resume().then(() => `Resumed ${name}.`)
    if (operation !== 'trigger') throw invalidArgument('action', operation, 'pause, resume or trigger')
    return html`Started ${runLink(request.text('app'), await schedule.trigger(), `a run of ${name}`)}.`
  })
}

/** A deploy can give a schedule's name to one that starts something else. */
function fingerprintOf({ workflow, input, cron, timeZone }: ScheduleStatus): string {
  return hash('sha256', jsonOf([workflow, input, cron, timeZone]), 'base64url').slice(0, 16)
}

function runLink(app: string, { workflow, id }: ScheduledRun, text: Content): Html {
  return link(PATHS.run, { app, type: workflow, id }, text)
}
