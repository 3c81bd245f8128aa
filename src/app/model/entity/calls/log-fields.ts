/** Names the run that has caused a line of a deployed app's log. */
export interface LogFields {
  /** `WORKFLOW/ID` */
  readonly run: string
  /** Set if a task, a step or the run's function has caused the line. */
  readonly task?: string
  /** For a child run, its topmost ancestor. Users know that run's id, but not the generated id of a child. */
  readonly root?: string
}
