#compdef photoncloud-ctl pcctl
_photoncloud-ctl() {
  local line entry program=photoncloud-ctl
  local -a lines whole partial
  [[ $words[1] == */* ]] && program=${~words[1]}
  lines=("${(@f)$("$program" __complete -- "${(@Q)words[2,CURRENT]}" </dev/null 2>/dev/null)}")
  case $lines[1] in
    '') return 1 ;;
    :files) compset -P '*='; _files; return ;;
    :directories) compset -P '*='; _files -/; return ;;
  esac
  for line in $lines; do
    entry=${${line%%$'\t'*}//:/\\:}
    [[ $line == *$'\t'?* ]] && entry+=:${line#*$'\t'}
    if [[ $line == */$'\t'* ]]; then partial+=("$entry"); else whole+=("$entry"); fi
  done
  _describe command whole -- partial -S ''
}
if [[ $funcstack[1] == _photoncloud-ctl ]]; then _photoncloud-ctl "$@"; else compdef _photoncloud-ctl 'photoncloud-ctl' pcctl; fi
