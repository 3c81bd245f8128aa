import type { Command } from 'commander'
import type { App } from '../../src/app/index.js'
import { keys } from '../../src/app/model/entity/rows.js'
import { type CheckResult, checkForRepair } from '../../src/app/runtime/diagnostics/check.js'
import type { DamagedIndex } from '../../src/app/runtime/diagnostics/check-indexes.js'
import { expectKnownFormatRow } from '../../src/app/runtime/routing/app-format.js'
import { readApps } from '../../src/app/runtime/storage/inspect/lists.js'
import type { Holdfast } from '../../src/client/index.js'
import { deployKeys } from '../../src/common/base/app-keys.js'
import { readAppHealth, readPermissionOf } from '../../src/platform/deploy/health.js'
import { selectApps, withApp } from '../admin/apps.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, commaList } from '../input/arguments.js'
import { importModules } from '../input/modules.js'
import { printable } from '../output/printable.js'
import { problemsText } from '../output/problems.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'
import { deleteAppCommand } from './app-delete.js'
import { finalizeUpgradeCommand } from './app-finalize-upgrade.js'
import { lifecycleCommands } from './app-lifecycle.js'
import { pauseCommand, resumeCommand } from './app-pause.js'
import { statusCommand } from './app-status.js'

const EXIT_PROBLEMS = 1

export function appCommand(context: Context): Command {
  return commandGroup('app', {}, [
    listCommand(context),
    statusCommand(context),
    ...lifecycleCommands(context),
    pauseCommand(context),
    resumeCommand(context),
    checkCommand(context),
    finalizeUpgradeCommand(context),
    deleteAppCommand(context),
  ])
}

function listCommand(context: Context): Command {
  return clusterCommand('list', {
    summary: 'list the apps with their states, and what needs attention',
    details: `
An app whose hosts you run yourself is "active", or has "no host". A copy of an app is "paused".
Below the table are the problems that the console's overview shows, such as failing timers, dead
letters and stuck runs. Finding them takes no longer with more entities.`,
    examples: ['holdfast app list'],
  }).action((options: ClusterOptions) =>
    withCluster(context, options, async (db) => {
      const apps = await summarizeApps(db)
      const rows = apps.map(({ app, state, release, hosts, problems }) =>
        [app, state, release, hosts, problems?.length].map((cell) => cell ?? '-'),
      )
      const headings = ['APP', 'STATE', 'RELEASE', 'HOSTS', 'PROBLEMS']
      const text = table(headings, rows) + problemsText(apps.flatMap(({ problems }) => problems ?? []))
      await writeResult(context.terminal, options, apps, text)
    }),
  )
}

async function summarizeApps(db: Holdfast) {
  const query = { db, nowMs: Date.now(), mayRead: readPermissionOf(db) }
  const summaries = (await readApps(db)).map(async (app) => {
    // A user of one app may list the names of all apps, but not read their state.
    const health = (await query.mayRead(keys.entityTypes(app))) ? await readAppHealth(query, app) : undefined
    const { state = 'unknown', deployment, hosts, problems, pause } = health ?? {}
    return {
      app,
      state,
      release: deployment?.release,
      hosts,
      problems: problems?.length || (await query.mayRead(deployKeys.spec(app))) ? problems : undefined,
      pause,
    }
  })
  return Promise.all(summaries)
}

function checkCommand(context: Context): Command {
  return clusterCommand('check', {
    summary: "check the consistency of an app's stored entities",
    details: `
Reads the whole history, and is safe while the app is running. It checks that logs have no gaps, that
no call ran twice, that no timer fired early, and that all pending work is indexed. With --modules it
also applies the commits and compares the result with each snapshot. It warns about suspended
entities, and about messages that are stuck or dead-lettered. Exits with 1 if it finds problems.

It checks that every row of a collection belongs to an entity or will be purged, and expires if it should.
It also compares the indexes of entities with their states. --repair starts to rebuild those that
differ, which cannot be read until that has finished.`,
    examples: [
      'holdfast app check game',
      'holdfast app check game --modules dist/table.js,dist/wallet.js',
      "NODE_OPTIONS='--import tsx' holdfast app check game --modules table.ts",
    ],
  })
    .argument('<app>', 'the app')
    .option('--modules <file,…>', "JavaScript modules that export the app's entities", commaList)
    .option('--repair', 'rebuild the indexes that have problems')
    .action(async (app: string, options: ClusterOptions & { modules?: string[]; repair?: true }) => {
      const damaged: DamagedIndex[] = []
      const modules = await importModules(context, '--modules', options.modules ?? [])
      const result: CheckResult & { repairs?: string[] } = await withCluster(context, options, async (db) => {
        await selectApps(db, app)
        // It would pass an app without having read what a later format has added.
        expectKnownFormatRow(app, await db.get(keys.format(app)))
        const found = await checkForRepair(db, app, { modules }, (index) => damaged.push(index))
        if (!options.repair) return found
        return { ...found, repairs: await withApp(db, app, options, (client) => repairIndexes(client, damaged)) }
      })
      const { entities, commits, problems, warnings, repairs = [] } = result
      if (problems.length > 0) context.exitCode = EXIT_PROBLEMS
      const lines = [
        ...warnings.map((text) => `warning: ${text}`),
        ...problems.map((text) => `problem: ${text}`),
        ...repairs.map((text) => `repair: ${text}`),
        `entities: ${entities}, commits: ${commits}, problems: ${problems.length}, warnings: ${warnings.length}`,
      ]
      await writeResult(context.terminal, options, result, lines.map(printable).join('\n'))
    })
}

async function repairIndexes(app: App, damaged: readonly DamagedIndex[]): Promise<string[]> {
  const repairs: string[] = []
  for (const { type, name, isCurrent } of damaged) {
    const index = app.index(type, name)
    await (isCurrent ? index.rebuild() : index.drop())
    repairs.push(`the index ${name} of ${type} ${isCurrent ? 'is being rebuilt' : 'was unused, and has been dropped'}`)
  }
  return repairs
}
