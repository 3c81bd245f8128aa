// Checks what docs/guides/entities.md says about an entity and a workflow that call each other.
import { beforeAll, describe, expect, it } from 'vitest'
import { readText } from '../conventions/pages.js'
import { COMPILERS, compile, errorsIn } from './compilers.js'

const fromCommand = readText('docs/snippets/entities/invoice.ts')
const fromTimer = fromCommand.replace(/commands: \{\s+(issue: .*)/, 'timers: { $1 }, commands: {')

const PROGRAMS = {
  'command.ts': fromCommand,
  'timer.ts': fromTimer,
  'bare-command.ts': fromCommand.replace('): void', ')'),
  'bare-timer.ts': fromTimer.replace('): void', ')'),
}

describe.each(COMPILERS)('with $compiler', ({ compiler, tsc }) => {
  let errors: string[]
  const errorsOf = (file: string) => errors.filter((error) => error.startsWith(file))

  beforeAll(() => {
    errors = errorsIn(compile(tsc, PROGRAMS))
  })

  it.each(['command', 'timer'])('a %s that returns `: void` can start a workflow that calls its entity', (handler) => {
    expect(errorsOf(`${handler}.ts`)).toEqual([])
  })

  it.each(['command', 'timer'])(
    'without `: void`, a %s makes the types circular only before TypeScript 7',
    (handler) => {
      const circular = expect.arrayContaining([expect.stringContaining("TS7022: 'Invoice' implicitly has type 'any'")])
      expect(errorsOf(`bare-${handler}.ts`)).toEqual(compiler === 'TypeScript 6' ? circular : [])
    },
  )
})
