import { reduce } from '../../src/app/model/entity/isolation/draft.js'
import { cloneValue } from '../../src/app/model/entity/values/values.js'

const ROWS = 5_000
const CALLS = 200

const rowOf = (n: number) => ({ id: `user${n}`, score: n })
const newState = () => cloneValue({ rows: Array.from({ length: ROWS }, (_, n) => rowOf(n)) })
type State = ReturnType<typeof newState>
type Reducer = (state: State, n: number) => unknown

const REDUCERS: Record<string, Reducer> = {
  'push and shift': ({ rows }, n) => [rows.push(rowOf(n)), rows.shift()],
  'unshift and pop': ({ rows }, n) => [rows.unshift(rowOf(n)), rows.pop()],
  'two splices': ({ rows }, n) => rows.splice(n, 0, ...rows.splice(1, 1)),
  reverse: ({ rows }) => rows.reverse(),
  find({ rows }, n) {
    const wanted = `user${n}`
    rows.find(({ id }) => id === wanted)!.score++
  },
  'sort after one change'({ rows }, n) {
    rows[n]!.score += 100
    rows.sort((a, b) => a.score - b.score)
  },
  'filter and assign'(state, n) {
    const unwanted = `user${n}`
    state.rows = state.rows.filter(({ id }) => id !== unwanted)
  },
}

/** Returns the CPU time of one call, after as many calls to warm up. */
function cpuMsOf(reducer: Reducer): number {
  const state = newState()
  const callFrom = (first: number) => {
    for (let call = first; call < first + CALLS; call++) reducer(state, (7_919 * call) % ROWS)
  }
  callFrom(0)
  const before = process.cpuUsage()
  callFrom(CALLS)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000 / CALLS
}

/** Measures array methods on 5,000 items: on plain objects, and in a reducer with its validation and delta. */
export function measureReducers(): { name: string; plainMs: number; reducerMs: number }[] {
  return Object.entries(REDUCERS).map(([name, reducer]) => ({
    name,
    plainMs: cpuMsOf(reducer),
    reducerMs: cpuMsOf((state, n) =>
      reduce(state, { addedBytes: 0, operations: 0 }, (draft) => reducer(draft as State, n)),
    ),
  }))
}
