/** The columns of the table: the ways in which user code misbehaves. The name of a user selects the behaviour. */

/** What every place passes to its code. */
export interface Input {
  readonly user: string
  readonly tags: string[]
}

/** What every place expects from its code, and stores if it can. Well-behaved code returns the input's tags. */
export interface Output {
  readonly tags: string[]
}

/** The user's code. `act` uses whatever the place has given to the code, such as its `ctx`. */
export type Code = (input: Input, act?: () => unknown) => Output | Promise<Output>

/** The first release misbehaves for some users. The changed one returns other tags, and the fixed one just behaves. */
export type Release = 'first' | 'changed' | 'fixed'

/** What the code can use of the process that runs it. */
export interface Environment {
  /** Whether the place awaits its code. */
  readonly isAsync: boolean
  readonly release: Release
  sleep(ms: number): Promise<void>
  log(line: string): void
}

interface Situation extends Environment {
  readonly input: Input
  readonly output: Output
  /** A module-level constant. */
  readonly defaults: Output
  act(): unknown
}

/** Longer than the timeout of every place. */
const LATE_MS = 12_000

const MISBEHAVIOURS = {
  'throws a non-error'({ input }) {
    // One has no properties to read, and the other cannot be converted to a string.
    throw input.user.endsWith('1') ? null : Object.create(null)
  },
  'never returns': () => new Promise(() => {}),
  'leaves a rejection unawaited'({ output }) {
    void Promise.reject(new Error('stray'))
    return output
  },
  'acts after its timeout'({ input, output, isAsync, sleep, log, act }) {
    const late = sleep(LATE_MS).then(act)
    const logged = late.then(
      () => log(`${input.user} acted late`),
      (error: Error) => log(`${input.user} could not act late: ${error.message}`),
    )
    return isAsync ? logged.then(() => output) : output
  },
  'mutates its input'({ input, output }) {
    input.tags.push('mutated')
    return output
  },
  'mutates a module constant'({ input, defaults }) {
    const next = { ...defaults }
    next.tags.push(input.user)
    return next
  },
  'changes a built-in prototype'({ output, isAsync, sleep }) {
    const pollute = () => {
      const roles: Record<string, Record<string, boolean>> = {}
      const chosenByCaller: string = '__proto__'
      roles[chosenByCaller]!.isAdmin = true
      return output
    }
    return isAsync ? sleep(1).then(pollute) : pollute()
  },
  'returns something unstorable': () => ({ tags: new WeakMap() }),
  'returns something huge': () => ({ tags: ['x'.repeat(34_000_000)] }),
  // The harness changes the code: see `createCode`.
  'is changed by a deploy': ({ output }) => output,
  // This one comes last, because it kills its host.
  blocks: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600_000),
} satisfies Record<string, (situation: Situation) => unknown>

export type Misbehaviour = keyof typeof MISBEHAVIOURS
export const COLUMNS = Object.keys(MISBEHAVIOURS) as Misbehaviour[]

/** The users whose code misbehaves. A second one shows what the first has left behind. */
export function culpritsOf(misbehaviour: Misbehaviour): string[] {
  const name = misbehaviour.replaceAll(' ', '-')
  return misbehaviour === 'blocks' ? [`${name}-1`] : [`${name}-1`, `${name}-2`]
}

/** The well-behaved user who comes after the culprits. */
export const bystanderOf = (misbehaviour: Misbehaviour) => `after-${COLUMNS.indexOf(misbehaviour)}-bob`
/** The well-behaved user whose data is there before anybody misbehaves. */
export const FIRST_USER = 'first-ann'
export const USERS = [FIRST_USER, ...COLUMNS.flatMap((column) => [...culpritsOf(column), bystanderOf(column)])]

export const inputOf = (user: string): Input => ({ user, tags: [user] })

/** Returns the code as a newly started process has it. */
export function createCode(environment: Environment): Code {
  const defaults: Output = { tags: [] }
  return (input, act = () => {}) => {
    const output = { tags: [...input.tags] }
    if (environment.release === 'changed') {
      environment.log(`the changed code ran for ${input.user}`)
      return { tags: [...output.tags, 'changed'] }
    }
    const column = COLUMNS.find((each) => culpritsOf(each).includes(input.user))
    if (column === undefined || environment.release === 'fixed') return output
    return MISBEHAVIOURS[column]({ ...environment, input, output, defaults, act }) as Output
  }
}

/** Uses the code's output, like a handler that is `async` only if its code is. */
export function andThen<T>(output: ReturnType<Code>, use: (output: Output) => T): T {
  return output instanceof Promise ? (output.then(use) as T) : use(output)
}
