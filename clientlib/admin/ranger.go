package admin

import "context"

// RangerProblem returns the reason why Apache Ranger's policies cannot be loaded, or "" if they can
// or Ranger is not configured.
func (a Admin) RangerProblem(ctx context.Context) (string, error) {
	answer, err := a.leaderQuery(ctx, "access.ranger")
	if err != nil {
		return "", err
	}
	return answer.Problem, nil
}
