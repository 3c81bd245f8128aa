import type { Command } from 'commander'
import type { ScheduledRun, ScheduleStatus } from '../../src/app/model/schedule/types.js'
import { readSchedules } from '../../src/app/runtime/storage/inspect/schedules.js'
import type { Holdfast } from '../../src/client/types.js'
import { invalidArgument, notFound } from '../../src/common/base/arguments.js'
import { type AppCommandOptions, appOption, findTypes, withApp } from '../admin/apps.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { oneLine, table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

const OPERATIONS = {
  pause: {
    summary: 'stop a schedule from starting runs',
    details: 'It stays paused across deploys. Open runs continue.',
  },
  resume: { summary: 'continue a paused schedule', details: 'The occurrences during the pause are not caught up.' },
  trigger: {
    summary: 'start an extra run now, and print its name',
    details: 'This works while the schedule is paused, but obeys its overlap policy.',
  },
  delete: {
    summary: 'delete a schedule',
    details: 'If it is still in the code, the next deploy or self-managed host creates it again.',
  },
}

export function scheduleCommand(context: Context): Command {
  const list = clusterCommand('list', {
    summary: 'list schedules with their next times',
    examples: ['holdfast schedule list'],
  })
    .addOption(appOption('only schedules of this app'))
    .action(async (options: AppCommandOptions) => {
      const schedules = await withCluster(context, options, (db) => findSchedules(db, options))
      const header = ['APP', 'SCHEDULE', 'CRON', 'TIME ZONE', 'NEXT', 'STARTED', 'SKIPPED', 'FAILED']
      const rows = schedules.map((each) => [
        each.app,
        each.name,
        oneLine(each.cron),
        each.timeZone,
        nextTime(each),
        each.started,
        each.skipped,
        each.failed,
      ])
      await writeResult(context.terminal, options, schedules, table(header, rows))
    })

  const show = namedCommand('describe', { summary: "show a schedule's policies, open runs and last outcome" }).action(
    async (name: string, options: AppCommandOptions) => {
      const schedule = await withCluster(context, options, (db) => findSchedule(db, options, name))
      await writeResult(context.terminal, options, schedule, describe(schedule))
    },
  )

  const operations = (['pause', 'resume', 'trigger', 'delete'] as const).map((verb) =>
    namedCommand(verb, OPERATIONS[verb]).action(async (name: string, options: AppCommandOptions) => {
      const run = await withCluster(context, options, async (db) =>
        withApp(db, (await findSchedule(db, options, name)).app, options, async (app) => app.schedule(name)[verb]()),
      )
      await writeResult(context.terminal, options, run ?? {}, run ? runName(run) : `${verb}d`)
    }),
  )

  return commandGroup('schedule', {}, [list, show, ...operations])
}

function namedCommand(verb: string, help: { summary: string; details?: string }): Command {
  return clusterCommand(verb, { ...help, examples: [`holdfast schedule ${verb} nightly`] })
    .argument('<name>', 'the schedule')
    .addOption(appOption())
}

async function findSchedules(db: Holdfast, options: AppCommandOptions) {
  const ofApp = async ({ app }: { app: string }) => (await readSchedules(db, app)).map((each) => ({ app, ...each }))
  return (await Promise.all((await findTypes(db, options, 'scheduler', undefined)).map(ofApp))).flat()
}

async function findSchedule(db: Holdfast, options: AppCommandOptions, name: string) {
  const found = (await findSchedules(db, options)).filter((each) => each.name === name)
  if (found.length === 0) throw notFound('the schedule', name, 'one that `holdfast schedule list` shows')
  if (found.length > 1) throw invalidArgument('--app', options.app, `one of ${found.map(({ app }) => app).join(', ')}`)
  return found[0]!
}

function describe(schedule: ScheduleStatus): string {
  const { started, skipped, failed, queued, running, lastRun, lastSkip } = schedule
  const lines = [
    `Workflow:   ${schedule.workflow}`,
    `Cron:       ${schedule.cron} (${schedule.timeZone})`,
    `Policies:   overlap ${schedule.overlap}, catch up ${schedule.catchUp}`,
    `Next:       ${nextTime(schedule)}`,
    `Counts:     ${started} started, ${failed} failed, ${skipped} skipped, ${queued.length} queued`,
    ...running.map((run) => `Open run:   ${runName(run)}`),
    lastRun && `Last run:   ${runName(lastRun)} ${lastRun.status}${lastRun.error ? `: ${lastRun.error}` : ''}`,
    lastSkip && `Last skip:  ${new Date(lastSkip.timestamp).toISOString()}, because ${lastSkip.reason}`,
  ]
  return lines.flatMap((line) => (line === null ? [] : oneLine(line))).join('\n')
}

function nextTime({ nextAt }: ScheduleStatus): string {
  return nextAt === null ? 'paused' : new Date(nextAt).toISOString()
}

function runName({ workflow, id }: ScheduledRun): string {
  return `${workflow}/${id}`
}
