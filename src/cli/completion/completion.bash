# bash completion of photoncloud-ctl
_photoncloud_ctl() {
  local words=() part joined='' typed word rest program=photoncloud-ctl
  [[ $1 == */* ]] && program=${1/#\~/$HOME}
  # Bash splits words at colons and equals signs.
  for part in "${COMP_WORDS[@]:1:COMP_CWORD}"; do
    if [[ ${#words[@]} -gt 0 && ( -n $joined || $part == [:=]* ) ]]; then
      words[${#words[@]}-1]+=$part
    else
      words+=("$part")
    fi
    [[ $part == *[:=] ]] && joined=1 || joined=''
  done
  typed=${words[${#words[@]}-1]}
  COMPREPLY=()
  while IFS=$'\t' read -r word rest; do
    case $word in
      :files) compopt -o default ;;
      :directories) compopt -o dirnames ;;
      # Bash replaces only the part of the word after the last split.
      *) COMPREPLY+=("${word#"${typed%"$2"}"}") ;;
    esac
  done < <("$program" __complete -- "${words[@]}" </dev/null)
  if [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == */ ]]; then compopt -o nospace; fi
} 2>/dev/null
complete -F _photoncloud_ctl photoncloud-ctl pcctl
