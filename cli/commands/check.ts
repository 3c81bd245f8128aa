import { pathToFileURL } from 'node:url'
import { Command } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { messageOf } from '../../src/app/entity/outcome.js'
import { check } from '../../src/app/host/inspect/check.js'
import { chosenApps } from '../admin/apps.js'
import { type ClusterOptions, commaList, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { printable } from '../output/tables.js'
import { writeJson, writeLine } from '../output/terminal.js'

const EXIT_PROBLEMS = 1

export function checkCommand(context: Context): Command {
  return new Command('check')
    .description('check the stored entities of an app')
    .argument('<app>', 'the name of the app')
    .option('--runs <files>', 'JavaScript modules that export its entities, separated by commas', commaList)
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Reads all history, also while the app runs: logs have no gaps, no call ran twice, no timer early, and
all that is owed will be found. With --runs, also that each snapshot follows from the one before and
the events between. Warns of parked entities, and of messages that are stuck or were set aside.
Exits with 1 if there are problems.

Examples:
  holdfast check game
  holdfast check game --runs dist/table.js,dist/wallet.js
  NODE_OPTIONS='--import tsx' holdfast check game --runs table.ts`,
    )
    .action(async (app: string, options: ClusterOptions & { runs?: string[] }) => {
      const modules = await Promise.all((options.runs ?? []).map(load))
      const result = await withCluster(context, options, async (db) => {
        await chosenApps(db, app)
        return check(db, app, { modules })
      })
      const { entities, commits, problems, warnings } = result
      if (problems.length > 0) context.exitCode = EXIT_PROBLEMS
      if (options.json) return writeJson(context.terminal, result)
      const lines = [
        ...warnings.map((text) => `warning: ${text}`),
        ...problems.map((text) => `problem: ${text}`),
        `entities: ${entities}, commits: ${commits}, problems: ${problems.length}, warnings: ${warnings.length}`,
      ]
      await writeLine(context.terminal, lines.map(printable).join('\n'))
    })
}

async function load(file: string): Promise<object> {
  try {
    return await import(pathToFileURL(file).href)
  } catch (error) {
    const advice = file.endsWith('.ts') ? "; compile it, or set NODE_OPTIONS='--import tsx'" : ''
    throw new HoldfastError('INVALID_ARGUMENT', `${file} of --runs can't be loaded: ${messageOf(error)}${advice}`)
  }
}
