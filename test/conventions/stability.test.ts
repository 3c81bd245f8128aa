// Checks that docs/reference/stability.md, the guides, the help and the marks agree.
import { posix } from 'node:path'
import type { Command } from 'commander'
import { describe, expect, it } from 'vitest'
import type { Context } from '../../cli/context.js'
import { createProgram } from '../../cli/program.js'
import { LEVELS, levelOf } from '../../cli/stability.js'
import { helpOf } from '../cli/reference.js'
import { readText } from './pages.js'
import { filesUnder } from './project.js'
import { metricLevels } from './stable/surfaces.js'

const PAGE = 'docs/reference/stability.md'
// No command is run, so none needs a context.
const program = await createProgram({} as Context)

/** Returns the text below the heading with this anchor, up to the next heading. Without an anchor, that is the title. */
function sectionOf(page: string, anchor?: string): string {
  const sections = readText(page).split(/^(?=#{2,} )/m)
  const anchorOf = (section: string) =>
    /^#+ (.*)/
      .exec(section)![1]!
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-')
  return sections.find((section) => anchor === undefined || anchorOf(section) === anchor)!
}

/** Returns the level of something like `logs --level`, or undefined if there is no such command or flag. */
function levelOfLine(line: string): string | undefined {
  const [path, flag] = line.split(/ (?=--)/)
  const command = commandAt(path!)
  const option = command?.options.find(({ long }) => long === flag)
  if (command === undefined || (flag !== undefined && option === undefined)) return undefined
  return levelOf(command, option)
}

function commandAt(path: string): Command | undefined {
  let command: Command | undefined = program
  for (const word of path.split(' ')) command = command?.commands.find((each) => each.name() === word)
  return command
}

describe.each(['experimental', 'diagnostic'])('what the page calls %s', (level) => {
  const section = sectionOf(PAGE, level)

  it('has that level on the command line', () => {
    const lines = [...section.matchAll(/`holdfast (.+?)`/g)].map(([, line]) => line!)
    expect(lines.length).toBeGreaterThan(3)
    expect(lines.filter((line) => levelOfLine(line) !== level)).toEqual([])
  })

  it('has that mark in the API reports', () => {
    const reports = filesUnder('docs/reference/api-reports', '.md').map(readText).join('\n')
    const declarations = new RegExp(
      `// .*@${level}.*\\n *(?:(?:export|readonly|interface|type|class|function) )*(\\w+)`,
      'g',
    )
    const marked = new Set([...reports.matchAll(declarations)].map(([, name]) => name))
    const names = [...section.matchAll(/`(?:\w+\.)?(\w+)`/g)].map(([, name]) => name)
    expect(names.length).toBeGreaterThan(3)
    expect(names.filter((name) => !marked.has(name))).toEqual([])
  })
})

it('the documentation of each experimental feature says that it is experimental', () => {
  const links = [...sectionOf(PAGE, 'experimental').matchAll(/\]\((.+?)(?:#(.+?))?\)/g)]
  const silent = links.filter(([, file, anchor]) => {
    const section = sectionOf(posix.join(posix.dirname(PAGE), file!), anchor)
    return !section.includes('stability.md#experimental')
  })
  expect(links.length).toBeGreaterThan(10)
  expect(silent.map(([link]) => link)).toEqual([])
})

describe('the command line', () => {
  it('has every command and flag that is given a level', () => {
    expect(Object.keys(LEVELS).filter((line) => levelOfLine(line) === undefined)).toEqual([])
  })

  it.each([
    ['a command in its own help', 'bench', /^\[diagnostic\] measure/m],
    ["a command in its group's help", 'workflow', /^ {2}restart +\[experimental\] /m],
    ['a subcommand that has the level of its group', 'recovery apply', /^\[experimental\] /m],
    ['a subcommand whose level differs from that of its group', 'range list', /^\[diagnostic\] /m],
    ['a flag', 'logs', /^ {2}--search <text> +\[experimental\] /m],
  ])('marks %s', (_, path, mark) => {
    expect(helpOf(commandAt(path)!)).toMatch(mark)
  })

  it('marks commands in the general help, which loads none of them', async () => {
    expect(helpOf(await createProgram({} as Context, ['--help']))).toMatch(/^ {2}recovery +\[experimental\] /m)
  })

  it('does not mark a stable command', () => {
    expect(helpOf(commandAt('get')!)).not.toMatch(/experimental|diagnostic/)
  })
})

describe('a metric', () => {
  const levels = metricLevels(readText('docs/reference/metrics.md'))

  it('is stable or diagnostic', () => {
    expect(levels.size).toBeGreaterThan(100)
    expect([...levels].filter(([, level]) => level !== 'stable' && level !== 'diagnostic')).toEqual([])
  })

  it.each(['deploy/monitoring/alerts.yaml', 'deploy/helm/holdfast/templates/runners.yaml'])(
    'is stable if %s uses it',
    (path) => {
      const series = readText(path).match(/\bholdfast_(?!cluster\b)\w+/g)!
      const names = series.map((name) => (levels.has(name) ? name : name.replace(/_(bucket|sum|count)$/, '')))
      expect(names.filter((name) => levels.get(name) !== 'stable')).toEqual([])
    },
  )

  // The tests of nodes, hosts and runners do the same for their metrics.
  it('of backups is listed exactly if the code has it', () => {
    const defined = [...readText('cli/admin/backup-metrics.ts').matchAll(/\bmetric\(\s*'(\w+)'/g)]
    const listed = [...levels.keys()].filter((name) => name.startsWith('holdfast_backup_'))
    expect(listed.sort()).toEqual(defined.map(([, name]) => `holdfast_backup_${name}`).sort())
  })
})
