'use client'
import { type FormEvent, type ReactNode, useEffect, useState } from 'react'

/** A form that sends its fields to a route of Better Auth, and then loads the site again. */
export function LoginForm({ route, className, children }: { route: string; className: string; children: ReactNode }) {
  const [problem, setProblem] = useState('')
  // Until the page is hydrated, the browser would submit the form by itself.
  const [isBusy, setBusy] = useState(true)
  useEffect(() => setBusy(false), [])

  async function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault()
    const body = JSON.stringify(Object.fromEntries(new FormData(event.currentTarget)))
    const headers = { 'Content-Type': 'application/json' }
    setBusy(true)
    try {
      const response = await fetch(`/api/auth/${route}`, { method: 'POST', headers, body })
      // A new page has neither the socket nor the cached pages of the previous visitor. Until then, the form stays busy.
      if (response.ok) return location.assign('/')
      setProblem((await response.json()).message)
    } catch {
      setProblem('The site cannot be reached. Please try again.')
    }
    setBusy(false)
  }

  return (
    <form method="post" onSubmit={submit}>
      <fieldset disabled={isBusy} className={className}>
        {children}
        {problem && <p role="alert">{problem}</p>}
      </fieldset>
    </form>
  )
}
