import { isEdge } from '../../model/workflow/graphs/graph.js'
import { isLargeValue, isUnderSameRoot, scopeOf, type ValueKey } from '../../model/workflow/rows/large-values.js'
import { allSteps, type RunState } from '../../model/workflow/state/run.js'
import { childrenOf } from '../../model/workflow/state/status.js'
import { examineValues, isNeeded, type LivenessDeps } from '../storage/values/liveness.js'
import { ValueStorage } from '../storage/values/storage.js'

/**
 * Checks the large values of workflow runs. It reports references whose value is missing, and values that belong to no
 * run. It loads none of them.
 */
export class LargeValueCheck {
  readonly #deps: LivenessDeps
  readonly #storage: ValueStorage
  /** The key of each value that some run refers to, with the name of one such run. */
  readonly #referenced = new Map<string, string>()

  constructor(deps: LivenessDeps) {
    this.#deps = deps
    this.#storage = new ValueStorage(deps.db, deps.app)
  }

  /** Collects the references in a run's state. `name` is `workflow/id`. */
  add(name: string, run: RunState): void {
    const steps = allSteps(run)
    // The run's result and each argument of a step are either an edge from another step, or a constant value.
    const inputs = [run.result, ...steps.flatMap(({ spec }) => spec.inputs)]
    const values = [
      run.input,
      ...inputs.map((input) => !isEdge(input) && input.value),
      ...steps.flatMap((step) => [step.value, ...(childrenOf(step)?.results ?? [])]),
    ]
    // A step with many child runs stores their results in a chain of pages. Only the last page is checked.
    const pages = steps.map(childrenOf).flatMap((children) => (children?.lastPage ? [children.lastPage] : []))
    // A reference to a value of an unrelated run can never be loaded, so it does not matter whether that value
    // exists.
    for (const key of [...values.filter(isLargeValue).map(({ $largeValue }) => $largeValue.key), ...pages])
      if (isUnderSameRoot(key, scopeOf(name, run))) this.#referenced.set(JSON.stringify(key), name)
  }

  async *problems(): AsyncGenerator<string> {
    for (const [text, name] of this.#referenced) {
      const key: ValueKey = JSON.parse(text)
      // The run may have been erased with its values since we read it. So ask afterwards whether the value is still
      // needed.
      if (!(await this.#storage.exists(key)) && (await isNeeded(this.#deps, key)))
        yield `${name}: its large value ${text} is missing`
    }
  }

  /** Reports unneeded values and abandoned uploads. They are only warnings, because hosts delete them periodically. */
  async *warnings(nowMs: number): AsyncGenerator<string> {
    for (const [workflow, { category }] of this.#deps.entityTypes) {
      if (category !== 'workflow') continue
      let { deleted: count } = await this.#storage.bucketOf(workflow).sweep({ dryRun: true })
      for await (const { isGarbage } of examineValues(this.#deps, this.#storage, workflow, nowMs))
        if (isGarbage) count++
      if (count > 0)
        yield `${workflow}/*: ${count} large values belong to no run; a host of the workflow will delete them`
    }
  }
}
