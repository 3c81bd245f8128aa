import { LoginForm } from '@/components/login'

const LETTERS = { required: true, pattern: '[A-Za-z]{1,20}', title: 'Up to 20 letters from A to Z' }

function Credentials({ autoComplete }: { autoComplete: 'new-password' | 'current-password' }) {
  return (
    <>
      <label>
        E-mail <input name="email" type="email" autoComplete="username" required />
      </label>
      <label>
        Password <input name="password" type="password" autoComplete={autoComplete} required minLength={8} />
      </label>
    </>
  )
}

type Props = { searchParams: Promise<{ market?: string; invitation?: string }> }

export default async function Login({ searchParams }: Props) {
  const { market, invitation } = await searchParams
  return (
    <main className="login">
      <LoginForm route="sign-up/email" className="panel">
        <h1>{invitation ? `Join ${market}` : 'Found a market'}</h1>
        <p className="muted">Each market has its own auctions, and only its members can invite others.</p>
        <label>
          Market <input name="market" defaultValue={market} readOnly={Boolean(invitation)} {...LETTERS} />
        </label>
        <input type="hidden" name="invitation" value={invitation ?? ''} />
        <label>
          Your name <input name="name" {...LETTERS} />
        </label>
        <Credentials autoComplete="new-password" />
        <button type="submit">Sign up</button>
      </LoginForm>
      <LoginForm route="sign-in/email" className="panel">
        <h2>Have an account?</h2>
        <Credentials autoComplete="current-password" />
        <button type="submit">Log in</button>
      </LoginForm>
    </main>
  )
}
