/**
 * Gives scripts to the random programs of the simulation of workflow functions. Those programs race their steps on purpose,
 * so they are first rewritten until timing cannot change their outcome.
 */
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import {
  type Compound,
  MESSAGES,
  type Program,
  randomProgram,
  type Statement,
  UPDATE,
  type Wait,
  type Work,
} from '../functions/programs.js'
import { ABORT, type Ending, execute, NEVER_MS, type Plan, WAIT_FORMS, type WaitForm, waitNameOf } from './execute.js'
import type { FunctionScenario } from './scenario.js'
import { type Action, type Cue, JUST_LATE_MS, LATE_MS, lateCue, type Message, type Point } from './script.js'

/** How many waits with a deadline a program may have before its ending, because each takes many seconds. */
const WAITS_MAX = 2
const ENDINGS: readonly Ending[] = ['return', 'wait', 'wait', 'wait', 'race with a signal']
const CANCELLED_ENDINGS: readonly Ending[] = ['cleanup', 'cleanup', 'cleanup that hangs', 'queued task']
const QUICK_WORKFLOWS: readonly FunctionScenario['workflow'][] = ['timed', 'exclusive', 'exclusive']
const PARALLEL: readonly Compound['type'][] = ['all', 'race', 'any', 'allSettled', 'early']

export const PROGRAM_KINDS = [...new Set([...ENDINGS, ...CANCELLED_ENDINGS])].map((ending) => `program with ${ending}`)

/** Where a statement is. */
interface Place {
  /** Nothing else of the program runs meanwhile, apart from handlers. */
  readonly isSequential: boolean
  readonly isInLoop: boolean
  readonly isInRace: boolean
  /** It is non-cancellable, or in a handler, and so may run while `cleanupTimeout` counts. */
  readonly mayBeCleanup: boolean
  /** A `finally` block has steps after it, so that an operator could not retry it. */
  readonly hasFinalizer: boolean
}

const TOP: Place = { isSequential: true, isInLoop: false, isInRace: false, mayBeCleanup: false, hasFinalizer: false }

export function randomProgramScenario(random: SeededRandom): FunctionScenario {
  return new Generator(random).scenario()
}

class Generator {
  readonly #random: SeededRandom
  readonly #workflow: FunctionScenario['workflow']
  /** A timed run must end well before its timeout unless it is disturbed, and an exclusive one keeps the others waiting. */
  readonly #isQuick: boolean
  readonly #isCancelled: boolean
  /** The steps at which the run may get messages or a cancel. */
  readonly #gates: { readonly work: Work; readonly place: Place }[] = []
  readonly #sequentialIds: number[] = []
  #waitsLeft = WAITS_MAX
  #waitCount = 0
  #nextValue = 1

  constructor(random: SeededRandom) {
    this.#random = random
    this.#workflow = random.pick(random.chance(0.25) ? QUICK_WORKFLOWS : (['repairable', 'failing'] as const))
    this.#isQuick = QUICK_WORKFLOWS.includes(this.#workflow)
    this.#isCancelled = !this.#isQuick && random.chance(0.45)
  }

  scenario(): FunctionScenario {
    const random = this.#random
    const program = this.#program()
    const ending = this.#isQuick ? 'return' : random.pick(this.#isCancelled ? CANCELLED_ENDINGS : ENDINGS)
    const forms = Array.from({ length: this.#waitCount + 1 }, () => random.pick(WAIT_FORMS))
    const plan: Plan = { program, forms, ending, sequentialIds: this.#sequentialIds }
    return {
      kind: `program with ${ending}`,
      workflow: this.#workflow,
      program: plan,
      script: this.#script(plan),
      input: () => ({ name: 'main', round: 0, carry: 0 }),
      body: (ctx, input, setting) => execute(plan, ctx, input, setting),
    }
  }

  get #failure(): Work['declines'] {
    return this.#workflow === 'repairable' ? 'once' : 'always'
  }

  #program(): Program {
    const declines = this.#failure
    const features = { declines, hasChildren: true, hasLimits: true, hasLargeResults: false, checkRatio: 0.1 } as const
    let program = randomProgram(this.#random, features)
    while (JSON.stringify(program).length > 1_500) program = randomProgram(this.#random, features)
    if (program.rounds > 1 || this.#isQuick) this.#waitsLeft = 0
    return {
      ...program,
      hasRendezvous: false,
      body: this.#rewrite(program.body, TOP),
      handlers: program.handlers.map(([name, body]) => [name, this.#rewriteHandler(body)]),
    }
  }

  #rewrite(statement: Statement, place: Place): Statement {
    if ('parts' in statement) return this.#rewriteCompound(statement, place)
    return 'ms' in statement ? this.#rewriteWait(statement, place) : this.#rewriteWork(statement, place)
  }

  #rewriteCompound(compound: Compound, place: Place): Compound {
    const { type, parts } = compound
    const rewrite = (at: number, change: Partial<Place> = {}) => this.#rewrite(parts[at]!, { ...place, ...change })
    const rewriteAll = (change: Partial<Place>) => parts.map((_, at) => rewrite(at, change))
    if (PARALLEL.includes(type)) {
      const isRace = type === 'race' || type === 'any'
      return { ...compound, type: isRace ? 'all' : type, parts: rewriteAll({ isSequential: false }) }
    }
    switch (type) {
      case 'ctx.race':
        return {
          ...compound,
          parts: [rewrite(0, { isInRace: true }), { type: 'sleep', id: 1_000 + this.#nextValue++, ms: NEVER_MS }],
        }
      case 'handle':
        return { ...compound, parts: [rewrite(0), this.#rewriteHandler(parts[1]!)] }
      case 'cleanup':
        return { ...compound, parts: [rewrite(0, { hasFinalizer: true }), rewrite(1, { mayBeCleanup: true })] }
      case 'try':
        return { ...compound, parts: [rewrite(0), rewrite(1, { hasFinalizer: true }), rewrite(2)] }
      default:
        return { ...compound, parts: rewriteAll(type === 'loop' ? { isInLoop: true } : {}) }
    }
  }

  /** A run that stops would cancel the steps of its handlers wherever they happen to be, so its handlers have none. */
  #rewriteHandler(body: Statement): Statement {
    const mayStop = this.#isCancelled || this.#workflow !== 'repairable'
    if (mayStop) return { type: 'sequence', parts: [], items: [], message: '' }
    return this.#rewrite(body, { ...TOP, isSequential: false, mayBeCleanup: true })
  }

  #rewriteWait(wait: Wait, { isSequential, isInLoop, mayBeCleanup }: Place): Wait {
    const mayWait = isSequential && !isInLoop && !mayBeCleanup && this.#waitsLeft > 0
    if (wait.type === 'sleep' || !mayWait) return { ...wait, type: 'sleep' }
    this.#waitsLeft--
    this.#waitCount++
    return { ...wait, type: 'signal' }
  }

  #rewriteWork({ isImpatient: _, ...given }: Work, place: Place): Work {
    const { isSequential, mayBeCleanup, hasFinalizer } = place
    const type = given.type === 'child' && mayBeCleanup ? 'task' : given.type
    const hasBody = type === 'step' || type === 'task' || type === 'check'
    const mayFail = hasBody && isSequential && !(hasFinalizer && this.#workflow === 'repairable')
    const declines = mayFail && this.#random.chance(0.35) ? this.#failure : 'never'
    const isLimited = hasBody && this.#random.chance(0.4)
    const work: Work = { ...given, type, declines, ...(isLimited && { isLimited }) }
    if (isSequential) this.#sequentialIds.push(work.id)
    if (isSequential && (hasBody || type === 'child')) this.#gates.push({ work, place })
    return work
  }

  #script(plan: Plan): Cue[] {
    const random = this.#random
    const { program, forms } = plan
    const cancelGates = this.#gates.filter(({ place }) => !place.isInRace && !place.mayBeCleanup)
    const isCancelledAtGate = this.#isCancelled && cancelGates.length > 0 && random.chance(0.5)
    const waits = forms.flatMap((_, at) => this.#answerCues(plan, at))
    // The script of a cancelled run always has a cancel at the ending too, because the program may pass the gate by.
    if (isCancelledAtGate) return [this.#cancelAtGate(random.pick(cancelGates).work), ...waits, ...endingCues(plan, [])]

    const handled = program.handlers.map(([name]) => name)
    const atStart = this.#messages(handled)
    const atGates = this.#gates
      .filter(() => !this.#isCancelled && random.chance(0.4))
      .map(({ work }): Cue => ({ at: { type: 'gate', gate: `${work.id}` }, actions: this.#messages(MESSAGES) }))
    // Only a run that waits for its cancel is sure to be open when the messages of its start arrive.
    if (!this.#isCancelled || this.#workflow === 'failing') return [...atGates, ...waits, ...endingCues(plan, [])]
    return [{ at: { type: 'start' }, actions: atStart }, ...waits, ...endingCues(plan, atStart)]
  }

  #cancelAtGate({ id, type }: Work): Cue {
    // Only the signal of its task shows that a cancel has reached a child.
    const obeysSignal = type === 'child' || this.#random.chance(0.5)
    return { at: { type: 'gate', gate: `${id}`, obeysSignal }, actions: [{ type: 'cancel' }] }
  }

  #messages(names: readonly string[]): Message[] {
    const random = this.#random
    const length = names.length === 0 ? 0 : 1 + random.below(3)
    return Array.from({ length }, () => {
      const name = random.pick(names)
      return { type: name === UPDATE ? 'update' : 'signal', name, data: this.#nextValue++ }
    })
  }

  /** Answers a wait in time, late or never. */
  #answerCues({ forms, program, ending }: Plan, number: number): Cue[] {
    const form = forms[number]!
    const name = waitNameOf(number)
    const type = form === 'condition with an update' ? 'update' : 'signal'
    const message: Message = { type, name, data: 100 * (number + 1), isAnswer: form === 'question' }
    const at: Point = { type: 'step begun', step: stepNameOf(forms, number), round: program.rounds - 1 }
    const answer = this.#random.pick(['in time', 'late', 'late', 'late', 'never'] as const)
    if (answer === 'never') return []
    const goesOn = ending !== 'return' && number < forms.length - 1 && this.#workflow === 'repairable'
    return [answer === 'late' ? lateCue(at, message, goesOn ? JUST_LATE_MS : LATE_MS) : { at, actions: [message] }]
  }
}

function stepNameOf(forms: readonly WaitForm[], number: number): string {
  const isCondition = (form: WaitForm) => form.startsWith('condition')
  if (!isCondition(forms[number]!)) return waitNameOf(number)
  const count = forms.slice(0, number + 1).filter(isCondition).length
  return count === 1 ? 'condition' : `condition#${count}`
}

function endingCues({ ending, program }: Plan, sent: readonly Message[]): Cue[] {
  const round = program.rounds - 1
  const cancel: Action = { type: 'cancel', afterPublished: sent.map(({ data }) => `heard-${data}`) }
  switch (ending) {
    case 'return':
    case 'wait':
      return []
    case 'race with a signal': {
      const abort: Message = { type: 'signal', name: ABORT, mayMissRun: true }
      return [{ at: { type: 'step completed', step: 'last', round }, afterMs: LATE_MS, actions: [abort] }]
    }
    case 'cleanup':
    case 'cleanup that hangs':
      return [{ at: { type: 'step begun', step: 'idle', round }, afterMs: 3_000, actions: [cancel] }]
    case 'queued task':
      return [{ at: { type: 'step begun', step: 'absent', round }, afterMs: 3_000, actions: [cancel] }]
  }
}
