// Lists the stable names of a small interface, changes that interface, and runs the check of `npm run verify`.
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { readText } from '../pages.js'
import { root } from '../project.js'
import { checkList, type Surface, surfaceOf } from './list.js'
import { stableCalls, stableCommands, stableMetrics, stableValues, stableVariables } from './surfaces.js'
import { stableTypes } from './types.js'

const folder = mkdtempSync(join(tmpdir(), 'holdfast-stable-'))
const list = join(folder, 'stable.txt')
afterAll(() => rmSync(folder, { recursive: true }))

/** Returns the names that the check reports as broken. It runs with --update-api, which must be no way around it. */
function brokenBy(before: Surface, after: Surface): string[] {
  writeFileSync(list, '')
  checkList(list, [before], { update: true })
  const problem = checkList(list, [after], { update: true })
  return problem?.match(/(?<=^ {2}).*/gm) ?? []
}

function edited(text: string, from: string | RegExp, to: string): string {
  expect(text).toMatch(from)
  return text.replace(from, to)
}

describe('the list', () => {
  const check = (names: string[], update: boolean) => checkList(list, [surfaceOf(names)], { update })

  it('asks for a decision about a new name', () => {
    writeFileSync(list, 'old\n')
    expect(check(['old', 'new'], false)).toMatch(/would be stable:\n {2}new\nMark .*--update-api/)
  })

  it('protects a new name after one update', () => {
    writeFileSync(list, 'old\n')
    check(['old', 'new'], true)
    expect(check(['old', 'new'], false)).toBeNull()
    expect(check(['old'], false)).toMatch(/no longer stable:\n {2}new\n/)
  })

  it('is not changed by an update that breaks a promise', () => {
    writeFileSync(list, 'old\n')
    expect(check(['renamed'], true)).toMatch(/no longer stable:\n {2}old\n/)
    expect(readFileSync(list, 'utf8')).toBe('old\n')
  })
})

describe('the types', () => {
  const API = `
    interface Base { timeout?: number }
    interface PutOptions extends Base {
      ttl?: number
      /** @experimental */
      fast?: boolean
    }
    export type Codec = 'json' | 'bytes'
    export interface Db {
      put(key: string, options?: PutOptions): Promise<{ version: number }>
      close(): void
      /** @diagnostic */
      report(): { pid: number }
    }
    export declare function connect(): Db
    /** @experimental */
    export declare function embed(): void
    export {}`

  function typesOf(text: string): Surface {
    const file = join(folder, 'index.d.ts')
    writeFileSync(file, text)
    return stableTypes(ts.createProgram([file], { lib: ['lib.es5.d.ts'], types: [] }), new Map([['sdk', file]]))
  }
  const marked = (mark: string) => `/** @${mark} */\n$&`

  it.each([
    ['removing an export', 'export declare function connect(): Db', '', 'sdk connect'],
    ['no longer exporting a type', 'export type Codec', 'type Codec', 'sdk Codec'],
    ['renaming an export', 'connect', 'open', 'sdk connect'],
    ['demoting an export', 'export declare function connect', marked('experimental'), 'sdk connect'],
    ['removing a method', 'close(): void', '', 'sdk Db.close'],
    ['renaming a method', 'close', 'end', 'sdk Db.close'],
    ['demoting a method', 'close', marked('diagnostic'), 'sdk Db.close'],
    ['removing an option', 'ttl?: number', '', 'sdk Db.put.(arguments).ttl'],
    ['renaming an option', 'ttl', 'expiresIn', 'sdk Db.put.(arguments).ttl'],
    ['demoting an option', 'ttl', marked('experimental'), 'sdk Db.put.(arguments).ttl'],
    ['dropping a base interface', ' extends Base', '', 'sdk Db.put.(arguments).timeout'],
    ['demoting a base interface', 'interface Base', marked('experimental'), 'sdk Db.put.(arguments).timeout'],
    ['omitting an option', 'options?: PutOptions', "options?: Omit<PutOptions, 'ttl'>", 'sdk Db.put.(arguments).ttl'],
    ['renaming a field of a result', 'version', 'revision', 'sdk Db.put.(result).version'],
    ['removing a value of a union', " | 'bytes'", '', "sdk Codec.'bytes'"],
  ])('fail after %s', (_, from, to, name) => {
    expect(brokenBy(typesOf(API), typesOf(edited(API, from, to)))).toContain(name)
  })

  it.each([
    ['adding an export', 'export {}', 'export declare function open(): Db\n$&'],
    ['adding an option', 'ttl?: number', '$&; raw?: boolean'],
    ['removing an experimental export', /\/\*\* @experimental \*\/\s+export .*/, ''],
    ['removing an experimental option', /\/\*\* @experimental \*\/\s+fast.*/, ''],
    ['changing a diagnostic result', 'pid', 'process'],
    ['promoting an option', '/** @experimental */', ''],
    ['renaming an export with an alias', 'function connect(): Db', 'function open(): Db\nexport { open as connect }'],
    ['renaming a type that is not exported', /PutOptions/g, 'WriteOptions'],
    ['exporting the type of some options', 'interface PutOptions', 'export $&'],
  ])('pass after %s', (_, from, to) => {
    expect(brokenBy(typesOf(API), typesOf(edited(API, from, to)))).toEqual([])
  })
})

describe('the commands', () => {
  function commandsOf(...commands: Command[]): Surface {
    const program = new Command('holdfast')
    for (const command of commands) program.addCommand(command)
    return stableCommands(program)
  }
  const logs = (name = 'logs') => new Command(name).option('-f, --follow')

  it.each([
    ['removing a command', [], 'command holdfast logs'],
    ['renaming a command', [logs('tail')], 'command holdfast logs'],
    ['removing a flag', [new Command('logs')], 'command holdfast logs --follow'],
    ['renaming a flag', [new Command('logs').option('-f, --watch')], 'command holdfast logs --follow'],
    ['removing a short flag', [new Command('logs').option('--follow')], 'command holdfast logs -f'],
  ])('fail after %s', (_, commands, name) => {
    expect(brokenBy(commandsOf(logs()), commandsOf(...commands))).toContain(name)
  })

  const format = (...choices: string[]) => logs().addOption(new Option('--format <name>').choices(choices))

  it.each([
    ['removing a choice', format('text', 'csv'), format('text'), '--format=csv'],
    ['removing an argument', logs().argument('<app>'), logs(), '(with argument 1)'],
    ['requiring an argument', logs().argument('[app]'), logs().argument('<app>'), '(without argument 1)'],
  ])('fail after %s', (_, before, after, name) => {
    expect(brokenBy(commandsOf(before), commandsOf(after))).toEqual([`command holdfast logs ${name}`])
  })

  it.each([
    ['a command', new Command('bench'), 'command holdfast bench'],
    ['a flag', logs().option('--search'), 'command holdfast logs --search'],
  ])('fail if %s that was listed has a lower level now', (_, command, name) => {
    expect(brokenBy(surfaceOf([name]), commandsOf(command))).toEqual([name])
  })

  it.each([
    ['adding a command and a flag', [logs().option('--tail'), new Command('get')]],
    ['removing an experimental command and flag', [logs()]],
  ])('pass after %s', (_, commands) => {
    const before = commandsOf(logs().option('--search'), new Command('recovery'))
    expect(brokenBy(before, commandsOf(...commands))).toEqual([])
  })
})

it('the values fail after a class is exported as a type only', () => {
  const valuesOf = (module: object) => stableValues(surfaceOf(['holdfast Failure']), new Map([['holdfast', module]]))
  expect(brokenBy(valuesOf({ Failure: Error, experimental: 1 }), valuesOf({}))).toEqual(['value holdfast Failure'])
})

describe('the metrics', () => {
  const page = readText('docs/reference/metrics.md')

  it.each([
    ['removing a stable one', /^\| `holdfast_ready`.*/m, '', ['metric holdfast_ready']],
    ['renaming a stable one', '`holdfast_ready` |', '`holdfast_up` |', ['metric holdfast_ready']],
    ['demoting one', '`holdfast_ready` | stable', '`holdfast_ready` | diagnostic', ['metric holdfast_ready']],
    ['removing a diagnostic one', /^.* \| diagnostic \| .*/m, '', []],
    ['promoting one', '| diagnostic |', '| stable |', []],
  ])('after %s', (_, from, to, broken) => {
    expect(brokenBy(stableMetrics(page), stableMetrics(edited(page, from, to)))).toEqual(broken)
  })
})

describe('the environment variables', () => {
  const page = readText('docs/reference/environment.md')

  it.each([
    ['removing a stable one', /^\| `HOLDFAST_TOKEN`.*/m, '', ['variable HOLDFAST_TOKEN']],
    ['demoting one', '`HOLDFAST_TOKEN` |', '$& Experimental.', ['variable HOLDFAST_TOKEN']],
    ["removing one of Holdfast's own tests", /^\| `HOLDFAST_SEED`.*/m, '', []],
  ])('after %s', (_, from, to, broken) => {
    expect(brokenBy(stableVariables(page), stableVariables(edited(page, from, to)))).toEqual(broken)
  })
})

describe('the gRPC API', () => {
  const FILE = 'proto/holdfast/v1/holdfast.proto'
  const LIMIT = /(?<=message ScanRequest \{[^}]*)uint64 limit = 5;/
  const readme = readText('proto/README.md')
  let before: Surface
  beforeAll(() => {
    before = stableCalls(join(root, 'proto'), readme)
    cpSync(join(root, 'proto'), join(folder, 'proto'), { recursive: true })
  })

  function callsAfter(from: string | RegExp, to: string): Surface {
    writeFileSync(join(folder, FILE), edited(readText(FILE), from, to))
    return stableCalls(join(folder, 'proto'), readme)
  }

  it.each([
    ['removing a field', LIMIT, '', 'ScanRequest.limit = 5'],
    ['renaming a field', LIMIT, 'uint64 max = 5;', 'ScanRequest.limit = 5'],
    ['renumbering a field', LIMIT, 'uint64 limit = 99;', 'ScanRequest.limit = 5'],
    ['changing the type of a field', LIMIT, 'sint64 limit = 5;', 'ScanRequest.limit = 5'],
    ['renaming a value of an enum', 'KIND_FOLLOWER', 'KIND_REPLICA', 'KIND_FOLLOWER = 2'],
    ['renaming a call', 'rpc Expire(', 'rpc SetTtl(', 'KeyValue.Expire'],
  ])('fails after %s', (_, from, to, name) => {
    expect(brokenBy(before, callsAfter(from, to))).toEqual([expect.stringContaining(name)])
  })

  it('fails after demoting a call', () => {
    const after = stableCalls(join(root, 'proto'), edited(readme, '`Auth.Login`, ', ''))
    expect(brokenBy(before, after)).toContainEqual(expect.stringContaining('Auth.Login'))
  })

  it.each([
    ['adding a field', LIMIT, '$& bool is_new = 99;'],
    ['removing an experimental call', /rpc Split\(.*/, ''],
  ])('passes after %s', (_, from, to) => {
    expect(brokenBy(before, callsAfter(from, to))).toEqual([])
  })
})
