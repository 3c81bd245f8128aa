import {
  DefaultReporter,
  type SerializedError,
  type TestCase,
  type TestModule,
  type TestModuleState,
  type TestRunEndReason,
  type TestSpecification,
} from 'vitest/node'

const PROGRESS_INTERVAL_MS = 10_000

/**
 * A Vitest reporter that prints progress and failures, but nothing about tests that pass. A terminal shows Vitest's live
 * summary. A pipe or a log file cannot be redrawn, so it gets a line every ten seconds instead.
 */
export default class ProgressReporter extends DefaultReporter {
  #filesTotal = 0
  #filesFinished = 0
  readonly #running = new Set<string>()
  readonly #tests = { passed: 0, failed: 0, skipped: 0, pending: 0 }
  #timer: NodeJS.Timeout | undefined

  constructor() {
    super({ silent: 'passed-only' })
  }

  override onTestRunStart(specifications: readonly TestSpecification[]): void {
    super.onTestRunStart(specifications)
    this.#filesTotal = specifications.length
    if (this.isTTY) return
    this.#timer = setInterval(() => this.#printProgress(), PROGRESS_INTERVAL_MS)
    this.#timer.unref()
  }

  override onTestModuleQueued(file: TestModule): void {
    super.onTestModuleQueued(file)
    this.#running.add(file.moduleId)
  }

  override onTestCaseResult(test: TestCase): void {
    super.onTestCaseResult(test)
    this.#tests[test.result().state] += 1
  }

  override onTestModuleEnd(file: TestModule): void {
    super.onTestModuleEnd(file)
    this.#running.delete(file.moduleId)
    this.#filesFinished += 1
  }

  override onTestRunEnd(
    files: readonly TestModule[],
    unhandledErrors: readonly SerializedError[],
    reason: TestRunEndReason,
  ): void {
    clearInterval(this.#timer)
    super.onTestRunEnd(files, unhandledErrors, reason)
  }

  protected override printTestModule(file: TestModule): void {
    if (file.state() === 'failed') super.printTestModule(file)
  }

  protected override printTestCase(fileState: TestModuleState, test: TestCase): void {
    if (test.result().state === 'failed') super.printTestCase(fileState, test)
  }

  /** Names the file that has been running longest, so that the log of a run that hangs shows where. */
  #printProgress(): void {
    const seconds = Math.round((performance.now() - this.start) / 1000)
    const files = `${this.#filesFinished}/${this.#filesTotal} files`
    const tests = `${this.#tests.passed} passed, ${this.#tests.failed} failed`
    const [oldest] = this.#running
    const running = oldest === undefined ? '' : `; running ${this.relative(oldest)}`
    this.log(`${String(seconds).padStart(5)} s  ${files}, ${tests}${running}`)
  }
}
