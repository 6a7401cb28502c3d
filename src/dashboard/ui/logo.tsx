export function Logo() {
  return (
    <span className="logo">
      <svg viewBox="0 0 24 24" width="22" height="22" aria-hidden="true">
        <rect width="24" height="24" rx="7" />
        <path d="M4.5 12c1.5 0 1.5-3 3-3s1.5 7.5 3 7.5 1.5-9 3-9 1.5 7.5 3 7.5 1.5-3 3-3" />
      </svg>
      PhotonCloud
    </span>
  );
}
