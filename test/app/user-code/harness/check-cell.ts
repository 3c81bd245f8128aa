import { expect } from 'vitest'
import { bystanderOf, COLUMNS, culpritsOf, FIRST_USER, type Misbehaviour, USERS } from '../misbehaviours.js'
import type { Cell, Place, World } from '../place.js'

/** All pauses together take six times as long. */
const PAUSE_MS_MAX = 20_000

type OutcomeCell = Extract<Cell, { kind: 'outcome' }>

/** Returns the cells of a row that run on a host in the given kind of world. */
export function hostCellsOf(place: Place, world: 'simulated' | 'real') {
  const needsProcess = (column: Misbehaviour) =>
    place.needsProcess === true || column === 'blocks' || column === 'leaves a rejection unawaited'
  return COLUMNS.filter((column) => needsProcess(column) === (world === 'real')).flatMap((column) => {
    const cell = place.cells[column]
    return cell.kind === 'outcome' ? [[column, cell] as const] : []
  })
}

/** Checks that the code runs for a well-behaved user, and that its output is stored. */
export async function expectServed(world: World, user: string): Promise<void> {
  expect(await callAs(world, user)).toMatch(/^ok/)
  await world.waitFor(async () => expect(await storedFor(world, user)).toBe('own data'))
}

/** Checks a cell's outcome, and then that the users before and after the culprits are unharmed. */
export async function checkCell(world: World, column: Misbehaviour, cell: OutcomeCell): Promise<void> {
  const [first, second] = culpritsOf(column) as [string, string]
  if (column === 'is changed by a deploy') await checkDeploy(world, cell, first, second)
  else if (column === 'mutates a module constant') await checkSharing(world, cell, first, second)
  else for (const user of culpritsOf(column)) await checkOutcome(world, cell, user)

  expect(Object.keys(Object.prototype)).toEqual([])
  await expectServed(world, bystanderOf(column))
  expect(await storedFor(world, FIRST_USER)).toBe('own data')
}

async function checkOutcome(world: World, { sees, stored }: OutcomeCell, user: string): Promise<string> {
  const loggedBefore = world.log.length
  let result = 'pending'
  // Some calls never settle, such as one that waits for a task that never returns.
  void callAs(world, user).then((text) => {
    result = text
  })
  // The host may still be retrying the failures of earlier users.
  const isAboutOthers = (line: string) => !line.includes(user) && USERS.some((other) => line.includes(other))
  const report = () => [result, ...world.log.slice(loggedBefore).filter((line) => !isAboutOthers(line))].join('\n')
  await world.waitFor(() => expect(report()).toMatch(sees))
  if (stored !== 'unchecked') await world.waitFor(async () => expect(await storedFor(world, user)).toBe(stored))
  return result
}

/** The first user cannot be told from one who has created the object, and gets the right value or an error. */
async function checkSharing(world: World, cell: OutcomeCell, first: string, second: string): Promise<void> {
  const isServed = (await callAs(world, first)).startsWith('ok')
  const expectOwnData = async () => expect(await storedFor(world, first)).toBe('own data')
  if (isServed) await world.waitFor(expectOwnData)
  const result = await checkOutcome(world, cell, second)
  if (cell.stored !== 'unchecked') expect(result).not.toContain(first)
  if (isServed) await expectOwnData()
}

/** The deploy replaces a host that was killed, and so has had no chance to save anything. */
async function checkDeploy(world: World, cell: OutcomeCell, before: string, after: string): Promise<void> {
  await checkOutcome(world, cell, before)
  await world.restart('changed')
  expect(await storedFor(world, before)).toBe(cell.stored)
  expect(await callAs(world, after)).toMatch(cell.sees)
  await world.waitFor(() => expect(world.log).toContain(`the changed code ran for ${after}`))
  await world.restart('first')
}

function callAs(world: World, user: string): Promise<string> {
  return world.program.run(world, user).then(
    (reply) => `ok ${JSON.stringify(reply)?.slice(0, 200) ?? ''}`,
    ({ code, message }) => `${code}: ${message}`,
  )
}

function storedFor(world: World, user: string): Promise<string> {
  const describe = (tags: readonly string[]) => {
    if (tags.length === 0) return 'nothing'
    return tags.length === 1 && tags[0] === user ? 'own data' : `wrong data: ${tags.join().slice(0, 200)}`
  }
  return world.program.read(world, user).then(describe, ({ code, message }) => code ?? message)
}

/** Implements `World.waitFor`. The pauses grow, so that a check that fails is not repeated too often. */
export async function retry(check: () => void | Promise<void>, sleep: (ms: number) => Promise<unknown>): Promise<void> {
  for (let pauseMs = 20; ; pauseMs *= 1.2) {
    try {
      await check()
      return
    } catch (error) {
      if (pauseMs > PAUSE_MS_MAX) throw error
    }
    await sleep(Math.ceil(pauseMs))
  }
}
