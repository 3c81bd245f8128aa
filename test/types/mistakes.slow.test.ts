// What the runtime would refuse does not compile, and the programs next to it do.
import { beforeAll, describe, expect, expectTypeOf, it } from 'vitest'
import type { HandleMethods } from '../../src/app/index.js'
import type { ReservedName } from '../../src/app/model/entity/definition.js'
import { COMPILERS, compile, errorsIn } from './compilers.js'
import { CORRECT_PROGRAMS, MISTAKES, PRELUDE, SHARED } from './mistakes.js'

const programs = [...MISTAKES.flatMap(({ wrong, correct }) => [wrong, correct]), ...Object.values(CORRECT_PROGRAMS)]
const fileOf = (program: string) => `program-${programs.indexOf(program)}.ts`

// The table has a row for each reserved name, and so for each method of a handle.
expectTypeOf<keyof HandleMethods<unknown, unknown, unknown, unknown>>().toExtend<ReservedName>()

describe.each(COMPILERS)('$compiler', ({ tsc }) => {
  let errors: string[]
  const errorsOf = (program: string) => errors.filter((error) => error.startsWith(fileOf(program)))

  beforeAll(() => {
    const files = Object.fromEntries(programs.map((program) => [fileOf(program), PRELUDE + program]))
    errors = errorsIn(compile(tsc, { ...files, 'shared.ts': SHARED }))
  })

  it('accepts the definitions that the programs share', () => {
    expect(errors.filter((error) => !error.startsWith('program-'))).toEqual([])
  })

  describe.each(MISTAKES)('$title', ({ wrong, correct, says }) => {
    it('is one error, which says what is wrong', () => {
      expect(errorsOf(wrong)).toHaveLength(1)
      expect(errorsOf(wrong)[0]).toMatch(says)
    })

    it('compiles once it is corrected', () => {
      expect(errorsOf(correct)).toEqual([])
    })
  })

  it.each(Object.entries(CORRECT_PROGRAMS))('accepts %s', (_, program) => {
    expect(errorsOf(program)).toEqual([])
  })
})
