'use client'
import { type ReactNode, useActionState } from 'react'

interface Props {
  readonly label: string
  readonly className: string
  /** Returns what to tell the user, or '' if all went well. */
  action(previous: string, form: FormData): Promise<string>
  readonly children: ReactNode
}

/** A form whose button is disabled until its action has ended, so that a double click acts once. */
export function ActionForm({ label, className, action, children }: Props) {
  const [problem, submit, isPending] = useActionState(action, '')
  return (
    <form action={submit} className={className}>
      {children}
      <button type="submit" disabled={isPending} onClick={(click) => click.detail > 1 && click.preventDefault()}>
        {label}
      </button>
      {problem && <p role="alert">{problem}</p>}
    </form>
  )
}
